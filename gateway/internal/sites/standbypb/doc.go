// Package standbypb has the generated messages of proto/standby.proto.
package standbypb
