package object

// LevelChecksums is the format level required to store checksums of the algorithms that are
// numbered above digest.SHA256.
const LevelChecksums = 5
