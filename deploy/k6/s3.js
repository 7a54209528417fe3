// What the scenarios share: settings, requests to S3, and the objects of a run. docs/guides/planning.md lists the settings.
import { check, fail } from 'k6'
import crypto from 'k6/crypto'
import http from 'k6/http'
import { sign } from './sigv4.js'

const env = __ENV
const who = {
  accessKey: env.AWS_ACCESS_KEY_ID || '',
  secretKey: env.AWS_SECRET_ACCESS_KEY || '',
  region: env.AWS_REGION || env.AWS_DEFAULT_REGION || 'us-east-1',
  token: env.AWS_SESSION_TOKEN,
}
const origin = (env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL || 'http://127.0.0.1:9000').replace(/\/+$/, '')
const bucket = env.BUCKET || 'k6-load'
const size = Number(env.SIZE || 4096) // of an object, in bytes
const objects = Number(env.OBJECTS || 1000) // that are there before the load begins

/** @typedef {{prefix: string, made: boolean}} Run what setup tells all virtual users */
/** @typedef {{get?: number, stat?: number, list?: number, put?: number, remove?: number}} Shares */

/**
 * options of a scenario. k6's own settings come before them: --vus, --duration, K6_VUS, K6_DURATION.
 * @param {...('get' | 'stat' | 'list' | 'put' | 'remove')} operations that the scenario has
 */
export function options(...operations) {
  /** @type {Record<string, string[]>} */
  const thresholds = { checks: ['rate>' + (env.CHECKS || '0.999')] }
  for (const op of operations) {
    thresholds['http_req_duration{op:' + op + '}'] = ['p(99)<' + (env.P99_MS || '1000')]
  }
  return { vus: 16, duration: '30s', setupTimeout: '10m', teardownTimeout: '10m', thresholds }
}

/**
 * @param {string} op
 * @param {string} method
 * @param {string} key empty: the bucket
 * @param {{query?: Record<string, string>, headers?: Record<string, string>, body?: string | ArrayBuffer, text?: boolean}} [more]
 */
function prepare(op, method, key, more = {}) {
  const path = '/' + bucket + (key && '/' + key)
  const { url, headers } = sign(who, { method, origin, path, query: more.query, headers: more.headers })
  /** @type {import('k6/http').Params} */
  const params = { headers, tags: { op, name: op }, responseType: more.text ? 'text' : 'none' }
  return { method, url, body: more.body, params }
}

/** @param {ReturnType<typeof prepare>} r */
const send = (r) => http.request(r.method, r.url, r.body, r.params)

/** @param {Run} run @param {number} n */
const stored = (run, n) => run.prefix + 'stored/' + n

/** setup makes the bucket when it is missing, and writes what the scenarios read. */
export function setup() {
  const missing = send(prepare('setup', 'HEAD', '')).status === 404
  const found = send(prepare('setup', missing ? 'PUT' : 'GET', '', { text: true }))
  if (found.status !== 200) {
    fail('bucket ' + bucket + ' at ' + origin + ': ' + (found.error || found.status + ' ' + found.body))
  }
  /** @type {Run} */
  const run = { prefix: 'k6-' + Date.now() + '-' + Math.floor(Math.random() * 1e6) + '/', made: missing }
  const body = crypto.randomBytes(size)
  for (let n = 0; n < objects; n += 20) {
    const batch = []
    for (let i = n; i < Math.min(n + 20, objects); i++) {
      batch.push(prepare('setup', 'PUT', stored(run, i), { body }))
    }
    const bad = http.batch(batch).find((r) => r.status !== 200)
    if (bad) {
      fail('write what is read: status ' + bad.status + ' ' + bad.error)
    }
  }
  return run
}

/** teardown removes what the run wrote, and the bucket if the run made it. @param {Run} run */
export function teardown(run) {
  for (;;) {
    const query = { 'list-type': '2', prefix: run.prefix }
    const page = send(prepare('teardown', 'GET', '', { query, text: true }))
    if (page.status !== 200) {
      fail('list what is to be removed: status ' + page.status)
    }
    const keys = String(page.body).match(/<Key>[^<]*<\/Key>/g) || []
    if (keys.length === 0) {
      break
    }
    const body = '<Delete><Quiet>true</Quiet>' + keys.map((k) => '<Object>' + k + '</Object>').join('') + '</Delete>'
    const headers = { 'content-md5': crypto.md5(body, 'base64') }
    const answer = send(prepare('teardown', 'POST', '', { query: { delete: '' }, headers, body, text: true }))
    if (answer.status !== 200 || String(answer.body).includes('<Error>')) {
      fail('remove ' + run.prefix + ' from ' + bucket + ': status ' + answer.status + ' ' + answer.body)
    }
  }
  if (run.made) {
    send(prepare('teardown', 'DELETE', ''))
  }
}

const body = crypto.randomBytes(size)
/** @type {string[]} */
const own = [] // keys that this virtual user wrote
let written = 0

/** @param {Run} run */
const any = (run) => stored(run, Math.floor(Math.random() * objects))

/** @param {import('k6/http').RefinedResponse<any>} r @param {string} what @param {boolean} good */
const expect = (r, what, good) => check(r, { [what]: () => good })

export const operations = {
  /** @param {Run} run */
  get(run) {
    const r = send(prepare('get', 'GET', any(run)))
    expect(r, 'get gives the whole object', r.status === 200 && Number(r.headers['Content-Length']) === size)
  },
  /** @param {Run} run */
  stat(run) {
    const r = send(prepare('stat', 'HEAD', any(run)))
    expect(r, 'stat finds the object', r.status === 200)
  },
  /** @param {Run} run */
  list(run) {
    const query = { 'list-type': '2', prefix: run.prefix + 'stored/', 'start-after': any(run) }
    const r = send(prepare('list', 'GET', '', { query, text: true }))
    expect(r, 'list gives a page', r.status === 200 && String(r.body).includes('<ListBucketResult'))
  },
  /** @param {Run} run */
  put(run) {
    const key = run.prefix + 'new/' + __VU + '/' + written++
    const r = send(prepare('put', 'PUT', key, { body }))
    if (expect(r, 'put stores the object', r.status === 200)) {
      own.push(key)
    }
  },
  /** @param {Run} run */
  remove(run) {
    const key = own.pop()
    if (key === undefined) {
      operations.put(run)
      return
    }
    const r = send(prepare('remove', 'DELETE', key))
    expect(r, 'remove deletes the object', r.status === 204)
  },
}

/** one does one operation, drawn by shares. @param {Run} run @param {Shares} shares */
export function one(run, shares) {
  const all = /** @type {[keyof typeof operations, number][]} */ (Object.entries(shares))
  let x = Math.random() * all.reduce((sum, [, share]) => sum + share, 0)
  for (const [op, share] of all) {
    x -= share
    if (x < 0) {
      operations[op](run)
      return
    }
  }
}
