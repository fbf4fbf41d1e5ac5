package leader_test

import "weedd/cluster"

var s3LossCases = []problemCase{
	{is: "objects-lost", says: "run weedd restore DIR s3:// --repair", command: "weedd s3 check --accept-loss", cause: endedByCommand(func(s *cluster.ViewS3) {
		s.Contents.Lost = &cluster.S3Loss{Blobs: 2, Bytes: 100}
	})},
	{is: "names-damaged", says: "about to get a new copy", cause: withS3(damageMetadata(0))},
	{is: "names-damaged", when: "at a majority", says: "move the subdirectory called names", cause: withS3(damageMetadata(0, 1))},
	{is: "names-damaged", when: "everywhere", says: "--empty-names", cause: withS3(damageMetadata(0, 1, 2))},
	{is: "names-damaged", when: "with a master away", says: "bring back the other masters", cause: withS3(func(s *cluster.ViewS3) {
		damageMetadata(0)(s)
		s.Members[1].Current = false
	})},
}

func damageMetadata(members ...int) func(*cluster.ViewS3) {
	return func(s *cluster.ViewS3) {
		for _, i := range members {
			s.Members[i].Damage = "000007.sst: checksum mismatch"
		}
	}
}
