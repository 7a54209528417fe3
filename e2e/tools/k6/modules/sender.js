import http from 'node:http'
import https from 'node:https'
import { workerData } from 'node:worker_threads'

const { answered, port } = workerData
const agents = { 'http:': new http.Agent({ keepAlive: true }), 'https:': new https.Agent({ keepAlive: true }) }

// canonical is how Go, and so k6, writes the name of a header.
const canonical = (name) => name.replace(/(^|-)[a-z]/g, (c) => c.toUpperCase())

function answer(message) {
  port.postMessage(message)
  Atomics.store(answered, 0, 1)
  Atomics.notify(answered, 0)
}

port.on('message', ({ method, url, body, headers }) => {
  const { protocol } = new URL(url)
  const content = body === undefined ? undefined : Buffer.from(body)
  const length = content || method === 'PUT' ? { 'content-length': content ? content.length : 0 } : {}
  const sent = (protocol === 'https:' ? https : http).request(url, { method, agent: agents[protocol], headers: { ...headers, ...length } }, (r) => {
    const pieces = []
    r.on('data', (piece) => pieces.push(piece))
    r.on('end', () => {
      const names = Object.fromEntries(Object.entries(r.headers).map(([name, value]) => [canonical(name), value]))
      answer({ status: r.statusCode, headers: names, body: Buffer.concat(pieces).toString(), error: '' })
    })
  })
  sent.on('error', (e) => answer({ status: 0, headers: {}, body: null, error: String(e) }))
  sent.end(content)
})
