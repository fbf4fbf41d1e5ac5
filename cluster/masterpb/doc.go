// Package masterpb has the messages of SeaweedFS's gRPC API for masters. "make generate" writes
// its code from master.proto.
package masterpb
