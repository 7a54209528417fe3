import { createHash, createHmac, randomBytes as random } from 'node:crypto'

const bytes = (data) => (typeof data === 'string' ? data : new Uint8Array(data))
const buffer = (b) => b.buffer.slice(b.byteOffset, b.byteOffset + b.byteLength)
const digest = (hash, encoding) => (encoding === 'binary' ? buffer(hash.digest()) : hash.digest(encoding))

export default {
  hmac: (algorithm, secret, data, encoding) => digest(createHmac(algorithm, bytes(secret)).update(bytes(data)), encoding),
  sha256: (data, encoding) => digest(createHash('sha256').update(bytes(data)), encoding),
  md5: (data, encoding) => digest(createHash('md5').update(bytes(data)), encoding),
  randomBytes: (n) => buffer(random(n)),
}
