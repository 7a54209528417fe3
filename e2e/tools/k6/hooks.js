// Puts modules/ in the place of k6's own modules, and reads its scripts as modules.
const own = { k6: 'k6.js', 'k6/http': 'http.js', 'k6/crypto': 'crypto.js' }

export async function resolve(name, context, next) {
  if (own[name]) {
    return { url: new URL('modules/' + own[name], import.meta.url).href, format: 'module', shortCircuit: true }
  }
  const found = await next(name, context)
  return found.url.includes('/deploy/k6/') ? { ...found, format: 'module' } : found
}
