// Package gateway is the stateless role that serves clients: S3, IAM and STS and MinIO's admin API
// on one port, and the REST API on another.
//
// [Open] builds a running [Gateway] from [Options], and the Gateway owns its background workers.
// Start reading at Gateway.open in gateway.go, which is also the place to add a worker. To add a
// protocol to the S3 port, write a package below gateway/api and add a row to the table in
// protocols.go. The requests of all protocols go through the pipeline in gateway/server/request.
package gateway
