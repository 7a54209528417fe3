package object

// GrantsMax is the maximum number of grants in an ACL.
const GrantsMax = 100
