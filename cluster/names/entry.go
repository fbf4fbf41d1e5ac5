package names

import "time"

// Entry is one entry of the log: all commands that waited when the leader made it.
type Entry struct {
	Store string // the id of the store; the first entry records it
	// Now is a time that the clocks of a majority of masters have reached. The store's time is
	// the greatest of these.
	Now      time.Time
	Commands []Command
}
