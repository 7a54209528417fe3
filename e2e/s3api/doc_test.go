// Package s3api tests the S3 operations and bucket features against a store that package inproc
// runs in the test's own process. Each file covers one feature, and copy_test.go is a typical one
// to start with. The files whose names begin with replay send the requests of other programs
// without running those programs.
package s3api
