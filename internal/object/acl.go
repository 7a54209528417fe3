package object

// LevelACL is the format level that object ACLs require.
const LevelACL = 7

// GrantsMax is the maximum number of grants in an ACL.
const GrantsMax = 100
