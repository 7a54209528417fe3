import { failed } from './state.js'

export function check(value, checks) {
  let good = true
  for (const [name, holds] of Object.entries(checks)) {
    if (!holds(value)) {
      good = false
      failed.push(name + ' (status ' + value.status + ')')
    }
  }
  return good
}

export function fail(why) {
  throw new Error(why)
}
