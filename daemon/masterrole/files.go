package masterrole

import "weedd/cluster/master"

// Master returns the part that stores and finds files. It is nil before Start.
func (m *Role) Master() *master.Master { return m.master }
