// Package volumepb has the messages of SeaweedFS's gRPC API for volume servers. "make generate"
// writes its code from volume.proto.
package volumepb
