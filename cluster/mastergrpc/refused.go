package mastergrpc

// refused lists calls of SeaweedFS's programs for things that weedd decides itself, with what to
// do instead.
var refused = map[string]string{
	"SendHeartbeat":          "SeaweedFS's volume servers cannot join weedd's masters: stop them, and start weedd with the volume role on the same directories",
	"RaftAddServer":          "masters join automatically: start weedd with the master role on the new node, and name any existing node in gossip.join",
	"RaftRemoveServer":       "to remove a master permanently, use weedd master remove ADDRESS",
	"RaftLeadershipTransfer": "the masters elect their leader: to change it, stop the leader (systemctl stop weedd), which hands over first",
}

// Refused says what to do instead of calling a method that masters do not serve; ok is false for
// unknown methods.
func Refused(method string) (instead string, ok bool) {
	instead, ok = refused[method]
	return instead, ok
}
