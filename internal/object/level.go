package object

// LevelLimits is the format level at which the state machine limits the work of every command and
// guards its clock.
const LevelLimits = 10

// LevelWorkers is the format level of background workers, staged small objects and automatic
// rebalancing.
const LevelWorkers = 11
