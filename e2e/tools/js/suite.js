// The AWS SDK for JavaScript against the server that AWS_ENDPOINT_URL_S3 and the credentials in AWS_* name.
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { Xxh3_64, Xxh3_128, Xxh64 } from '@aws-sdk/checksums/xxh'
import * as s3 from '@aws-sdk/client-s3'
import { Upload } from '@aws-sdk/lib-storage'
import { createPresignedPost } from '@aws-sdk/s3-presigned-post'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import KeyvS3 from 'keyv-s3'

const client = new s3.S3Client({ forcePathStyle: true })
const Bucket = `js-${Date.now()}`
const send = (command, input) => client.send(new s3[`${command}Command`]({ Bucket, ...input }))
const read = async (Key) => Buffer.from(await (await send('GetObject', { Key })).Body.transformToByteArray())
const fails = (promise, status, name) =>
  assert.rejects(promise, (e) => e.$metadata?.httpStatusCode === status && e.name === name)

await send('CreateBucket')

test('objects of each checksum, with metadata and tags', async () => {
  const body = randomBytes(70000)
  for (const ChecksumAlgorithm of [undefined, 'CRC32', 'CRC32C', 'CRC64NVME', 'SHA1', 'SHA256']) {
    const Key = `sums/ü +%/${ChecksumAlgorithm}`
    await send('PutObject', { Key, Body: body, ChecksumAlgorithm, Metadata: { Color: 'blue' }, Tagging: 'a=b%20c' })
    const got = await send('GetObject', { Key, ChecksumMode: 'ENABLED' })
    assert.deepEqual(Buffer.from(await got.Body.transformToByteArray()), body)
    assert.equal(got.Metadata.color, 'blue')
    assert.ok(got[`Checksum${ChecksumAlgorithm ?? 'CRC32'}`])
    assert.deepEqual((await send('GetObjectTagging', { Key })).TagSet, [{ Key: 'a', Value: 'b c' }])
  }
  const listed = await send('ListObjectsV2', { Prefix: 'sums/ü ', Delimiter: '%' })
  assert.deepEqual(listed.CommonPrefixes, [{ Prefix: 'sums/ü +%' }])
})

test('checksums that callers compute', async () => {
  const body = randomBytes(1000)
  const xxh = async (hash) => {
    hash.update(body)
    return Buffer.from(await hash.digest()).toString('base64')
  }
  for (const [name, sum] of Object.entries({
    MD5: createHash('md5').update(body).digest('base64'),
    SHA512: createHash('sha512').update(body).digest('base64'),
    XXHASH3: await xxh(new Xxh3_64()),
    XXHASH64: await xxh(new Xxh64()),
    XXHASH128: await xxh(new Xxh3_128())
  })) {
    await send('PutObject', { Key: name, Body: body, [`Checksum${name}`]: sum })
    assert.equal((await send('HeadObject', { Key: name, ChecksumMode: 'ENABLED' }))[`Checksum${name}`], sum)
    await fails(send('PutObject', { Key: 'bad', Body: 'other', [`Checksum${name}`]: sum }), 400, 'BadDigest')
  }
})

test('conditions and errors', async () => {
  const { ETag } = await send('PutObject', { Key: 'c', Body: 'one', IfNoneMatch: '*' })
  await fails(send('PutObject', { Key: 'c', Body: 'two', IfNoneMatch: '*' }), 412, 'PreconditionFailed')
  await send('PutObject', { Key: 'c', Body: 'two', IfMatch: ETag })
  await fails(send('DeleteObject', { Key: 'c', IfMatch: ETag }), 412, 'PreconditionFailed')
  await fails(send('GetObject', { Key: 'none' }), 404, 'NoSuchKey')
  await fails(send('HeadObject', { Key: 'none' }), 404, 'NotFound')
})

test('lib-storage uploads a stream of unknown length in parts', async () => {
  const pieces = Array.from({ length: 11 }, () => randomBytes(1 << 20))
  const upload = new Upload({ client, params: { Bucket, Key: 'parts', Body: Readable.from(pieces) }, partSize: 5 << 20 })
  let loaded = 0
  upload.on('httpUploadProgress', (progress) => { loaded = Math.max(loaded, progress.loaded) })
  assert.match((await upload.done()).ETag, /-3"$/)
  assert.equal(loaded, 11 << 20)
  assert.ok(Buffer.concat(pieces).equals(await read('parts')))

  const stopped = new Upload({ client, params: { Bucket, Key: 'stopped', Body: Readable.from(pieces) }, partSize: 5 << 20 })
  stopped.on('httpUploadProgress', () => stopped.abort())
  await assert.rejects(stopped.done(), { name: 'AbortError' })
  await fails(send('HeadObject', { Key: 'stopped' }), 404, 'NotFound')
})

test('presigned URLs', async () => {
  const url = (command, input) => getSignedUrl(client, new s3[`${command}Command`]({ Bucket, Key: 'url', ...input }), { expiresIn: 60 })
  const put = await fetch(await url('PutObject', { ContentType: 'text/x' }), { method: 'PUT', body: 'by url', headers: { 'content-type': 'text/x' } })
  assert.equal(put.status, 200, await put.text())
  const got = await fetch(await url('GetObject', { ResponseContentDisposition: 'attachment' }))
  assert.equal(await got.text(), 'by url')
  assert.equal(got.headers.get('content-disposition'), 'attachment')
  assert.equal((await fetch((await url('GetObject')).replace('/url?', '/c?'))).status, 403)
})

test('presigned posts', async () => {
  const { url, fields } = await createPresignedPost(client, { Bucket, Key: 'forms/${filename}', Conditions: [['content-length-range', 1, 10]] })
  const post = (text) => {
    const form = new FormData()
    for (const [name, value] of Object.entries(fields)) form.set(name, value)
    form.set('file', new Blob([text]), 'a b.txt')
    return fetch(url, { method: 'POST', body: form })
  }
  const answer = await post('by form')
  assert.equal(answer.status, 204, await answer.text())
  assert.equal(String(await read('forms/a b.txt')), 'by form')
  assert.match(await (await post('longer than the policy says')).text(), /EntityTooLarge/)
})

test('keyv-s3 reads at the host that its bucket is called like', async () => {
  const namespace = `cache.${Bucket}.example`
  await send('CreateBucket', { Bucket: namespace })
  const toServer = (options) => { // as a CDN does
    options.headers.host = options.url.host
    options.url = new URL(options.url.pathname, process.env.AWS_ENDPOINT_URL_S3)
  }
  const cache = new KeyvS3({ namespace, s3client: client, gotOpts: { hooks: { beforeRequest: [toServer] } } })
  assert.equal(await cache.get('page'), undefined)
  await cache.set('page', { title: 'home' }, 60000)
  assert.deepEqual(await cache.get('page'), { title: 'home' })
  await cache.delete('page')
  assert.equal(await cache.get('page'), undefined)
})
