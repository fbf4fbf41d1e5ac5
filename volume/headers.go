package volume

// Headers that volume servers send for weedd's own commands. SeaweedFS does not have them.
const (
	// HeaderCode has the Code of an error whose status does not tell whether a retry can help.
	HeaderCode = "X-Error-Code"
	// HeaderCollection and HeaderExpires answer a read with stat=true. The first is "(default)"
	// for the collection without a name. The second is an HTTP date, and is absent if the file
	// does not expire.
	HeaderCollection = "X-File-Collection"
	HeaderExpires    = "X-File-Expires"
)

// NoCollection is how the collection without a name is shown.
const NoCollection = "(default)"
