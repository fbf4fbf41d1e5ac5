package leader_test

import (
	"testing"

	"weedd/cluster"
)

var soleRoleCases = []problemCase{
	{is: "masters-on-one-host", says: "three hosts", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a")
		var all []cluster.ViewMaster
		for _, id := range []cluster.NodeID{"m1", "m2", "m3"} {
			all = append(all, cluster.ViewMaster{ID: id, Address: string(id) + ":9333", Alive: true, Voter: true})
		}
		l.setMasters(all[0])
		return l, func() { l.setMasters(all...) }
	}},
	{is: "s3-port-on-one-host", says: "only the master on m2", cause: withS3(func(s *cluster.ViewS3) { s.Members[0].S3, s.Members[2].S3 = "", "" })},
}
