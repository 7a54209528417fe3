// What the modules share with run.js.
export const failed = [] // names of checks

const ends = []
export const atStop = (end) => ends.push(end)
export const stop = () => ends.forEach((end) => end())
