package object

// InlineMax is the most bytes of an object that goes into the metadata instead of volumes.
const InlineMax = 16 << 10

// LevelInline is the level of commands that a cluster must be at before such objects are written.
const LevelInline = 3

// Mover is the name of the worker that moves staged objects from the metadata to volumes.
const Mover = "mover"
