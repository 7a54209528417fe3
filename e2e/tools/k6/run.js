// Runs the scenarios of deploy/k6 against a real server without k6: hooks.js puts modules/ in the place of k6's own. It first checks the
// signatures with the examples of the S3 API Reference. The environment names the server, as for k6.
import assert from 'node:assert/strict'
import { register } from 'node:module'
import { failed, stop } from './modules/state.js'

register('./hooks.js', import.meta.url)
const scripts = new URL('../../../deploy/k6/', import.meta.url)
Object.assign(globalThis, { __ENV: { OBJECTS: '50', SIZE: '3000', ...process.env }, __VU: 1 })

const { sign } = await import(new URL('sigv4.js', scripts))
const example = { accessKey: 'AKIAIOSFODNN7EXAMPLE', secretKey: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY', region: 'us-east-1' }
const emptyBody = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855'
for (const [request, signature] of [
  [
    { method: 'GET', path: '/test.txt', headers: { range: 'bytes=0-9' }, payload: emptyBody },
    'f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41',
  ],
  [
    {
      method: 'PUT', path: '/test$file.text', payload: '44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072',
      headers: { date: 'Fri, 24 May 2013 00:00:00 GMT', 'x-amz-storage-class': 'REDUCED_REDUNDANCY' },
    },
    '98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd',
  ],
  [{ method: 'GET', path: '/', query: { lifecycle: '' }, payload: emptyBody }, 'fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543'],
  [
    { method: 'GET', path: '/', query: { prefix: 'J', 'max-keys': '2' }, payload: emptyBody },
    '34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7',
  ],
]) {
  const { headers } = sign(example, { origin: 'https://examplebucket.s3.amazonaws.com', ...request }, new Date('2013-05-24T00:00:00Z'))
  assert.ok(headers.authorization.endsWith('Signature=' + signature), request.path + ': ' + headers.authorization)
}

for (const name of ['read-heavy', 'write-heavy', 'mixed', 'list']) {
  const script = await import(new URL(name + '.js', scripts))
  assert.ok(script.options.thresholds.checks)
  const run = script.setup()
  for (let i = 0; i < 100; i++) {
    script.default(run)
  }
  script.teardown(run)
  console.log(name + ': 100 iterations')
}
stop()
assert.deepEqual(failed, [])
