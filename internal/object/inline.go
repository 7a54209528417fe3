package object

// InlineMax is the maximum size in bytes of an object that is stored in the metadata instead of on
// volumes.
const InlineMax = 16 << 10

// Mover is the name of the worker that moves staged objects from the metadata to volumes.
const Mover = "mover"
