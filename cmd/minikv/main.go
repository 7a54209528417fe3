// Command minikv is an S3-compatible object store and its command-line interface in one binary.
// Package command implements the subcommands; begin reading at command.Main.
//
// If the binary is invoked under the name of a program in MinIO's container image, such as minio or
// mc, it emulates that program instead. See minio.Program.
package main

import (
	"os"

	"go.uber.org/zap"

	"minikv/cmd/minikv/command"
	"minikv/cmd/minikv/minio"
	"minikv/internal/node/process"
)

func main() {
	process.LimitMemory(0, zap.NewNop()) // commands such as import also keep a container's limit
	process.DelayCollector()
	run := command.Main
	if program := minio.Program(os.Args[0]); program != nil {
		run = program
	}
	os.Exit(run(os.Args[1:]))
}
