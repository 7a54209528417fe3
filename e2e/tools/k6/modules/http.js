// k6's requests return when they are answered, so a worker sends them while this thread waits.
import { MessageChannel, Worker, receiveMessageOnPort } from 'node:worker_threads'
import { atStop } from './state.js'

const answered = new Int32Array(new SharedArrayBuffer(4))
const { port1, port2 } = new MessageChannel()
const worker = new Worker(new URL('./sender.js', import.meta.url), { workerData: { answered, port: port2 }, transferList: [port2] })
worker.unref()
port1.unref()
atStop(() => worker.terminate())

function request(method, url, body, params = {}) {
  Atomics.store(answered, 0, 0)
  port1.postMessage({ method, url, body, headers: params.headers })
  Atomics.wait(answered, 0, 0)
  const answer = receiveMessageOnPort(port1).message
  return { ...answer, body: params.responseType === 'none' ? null : answer.body }
}

export default { request, batch: (all) => all.map((r) => request(r.method, r.url, r.body, r.params)) }
