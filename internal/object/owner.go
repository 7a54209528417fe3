package object

// LevelOwner is the format level required for objects that are owned by an account other than the
// bucket's owner.
const LevelOwner = 9
