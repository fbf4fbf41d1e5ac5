//go:build e2e

package drill

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

func oneOf[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

// A theme is verbs that are known to be dangerous together.
type theme struct {
	verbs  []string
	shards bool // the story starts with a volume in shards, on hosts with two disks
}

// Half of the stories take most of their steps from one of these.
var themes = []theme{
	{[]string{"flip-byte", "flip-byte", "wipe-host", "lose-host"}, true},
	{[]string{"lose-disk", "lose-disk", "remove-files", "remove-files", "wipe-disk"}, true},
	{[]string{"replication", "replication", "code", "drain", "vacuum"}, true},
	{[]string{"restore-host", "restore-host", "restore-disk", "power-cut-all"}, false},
	{[]string{"lose-masters", "lose-data-dir", "wipe-host", "lose-host"}, false},
	{[]string{"full-disk", "read-only-disk", "failing-disk", "delete-many", "vacuum"}, false},
}

// draw returns the story of a seed.
func draw(seed uint64) story {
	if seed >= firstMachineSeed {
		s := addSlowDisks(seed-firstMachineSeed, fillMachine(seed, drawMachine(seed)))
		return addNeglect(seed-firstMachineSeed, addTrash(seed, useLongBlobs(seed, s)))
	}
	s := drawFaults(seed)
	s.steps = addBackups(seed, s.steps)
	s = addSmallDisks(seed, addTeamSteps(seed, addS3(seed, s)))
	s = limitOpenFiles(seed, addPairs(seed, addTargets(seed, addEncryption(seed, addAddresses(seed, s)))))
	s = useDefaultGrowth(seed, addSecretChanges(seed, addRotations(seed, addSiteLosses(seed, addBackupDamage(seed, addKeyLoss(seed, s))))))
	return addNeglect(seed, addTrash(seed, useLongBlobs(seed, addSlowDisks(seed, addCustomerKeys(seed, s)))))
}

// firstNeglectSeed is the first seed that may leave its faults alone for long enough to be told.
const firstNeglectSeed = 1_799_200_000_000

// addNeglect ends a third of those stories with that, if a host or a disk stays away in their last chapter.
func addNeglect(seed uint64, s story) story {
	staysAway := false
	for _, next := range s.steps {
		switch next.verb {
		case "await-whole", "recover-by-advice":
			staysAway = false
		case "lose-host", "lose-disk", "unmount-disk":
			staysAway = true
		default:
			staysAway = staysAway || next.lasts == time.Hour && verbNamed(next.verb).cause&^(operated|stopped) != 0
		}
	}
	if seed >= firstNeglectSeed && seed%3 == 1 && staysAway {
		s.steps = append(s.steps, step{verb: "neglect", after: time.Second, lasts: 8 * time.Minute})
	}
	return s
}

// firstHardDiskSeed is the first seed that may draw slow disks everywhere, or a machine that survives two.
const firstHardDiskSeed = 67_062_000

// addSlowDisks begins a seventh of those stories with a time in which all disks are slow.
func addSlowDisks(seed uint64, s story) story {
	if seed >= firstHardDiskSeed && seed%7 == 0 {
		at := 0
		if len(s.steps) > 0 && s.steps[0].verb == "fill-bucket" {
			at = 1
		}
		s.steps = slices.Insert(s.steps, at, step{verb: "slow-all-disks", pick: int(seed / 7 % 2), lasts: 20 * time.Second})
	}
	return s
}

// useLongBlobs makes half of the further stories with S3 large, if their disks have the room.
func useLongBlobs(seed uint64, s story) story {
	if seed > fixedSeeds && seed/8%2 == 0 && s.shape.s3 && !s.shape.mayLackRoom() {
		habits := slices.DeleteFunc(strings.Split(s.shape.clients, ","), func(habit string) bool { return habit == "chunks" })
		s.shape.large, s.shape.volumeMiB, s.shape.clients = true, 8, strings.Join(habits, ",")
	}
	return s
}

// useDefaultGrowth gives some stories six writable volumes, with which S3 keeps one from each node to each other.
func useDefaultGrowth(seed uint64, s story) story {
	if seed > fixedSeeds && seed%7 == 0 && s.shape.s3 && !s.shape.mayLackRoom() {
		s.shape.writable = 6
	}
	return s
}

// limitOpenFiles has the volumes of a third of the stories reopen their files all the time. Closed files
// cannot be written back, so it spares stories that remove files.
func limitOpenFiles(seed uint64, s story) story {
	removes := slices.ContainsFunc(s.steps, func(s step) bool { return s.verb == "remove-files" })
	if seed%3 == 2 && !removes && !slices.Contains(measuredSeeds, seed) {
		s.shape.openFiles = 3 * s.shape.disks
	}
	return s
}

// addSmallDisks begins every tenth story by wearing out small disks, unless their number makes that costly.
func addSmallDisks(seed uint64, s story) story {
	const mostDisks = 4
	if seed%10 != 3 || strings.Count(s.shape.hosts, "v")*s.shape.disks > mostDisks {
		return s
	}
	s.shape.small, s.shape.slots = true, 30
	s.steps = append([]step{{verb: choose(int(seed/10), "fill-disks", "overwrite-disks"), after: time.Second}, {verb: "recover-by-advice"}}, s.steps...)
	return s
}

// fillMachine begins every ninth story of a machine by filling its disks to the brim.
func fillMachine(seed uint64, s story) story {
	if seed%9 != 3 {
		return s
	}
	s.shape.small = true
	s.steps = append([]step{{verb: "fill-disks", after: time.Second}, {verb: "recover-by-advice"}}, s.steps...)
	return s
}

// measuredSeeds are known to meet a rare fault, so they get no step that changes the cluster:
//
//	1   a volume with damaged shards must be rewritten
//	4   a restored primary must make way for a copy that has more (in some runs)
//	7   an emptied volume must take files again
//	9   deleted files in shards must give back their space on full disks
//	12  a dead host that is drained must have no left-over copies
//	20  a copy in the way of a new one must be deleted, not set aside
//	30  files that are removed under a running daemon must be written back
var measuredSeeds = []uint64{1, 4, 7, 9, 12, 20, 30}

// addBackups puts backups and restores shortly before or after some steps. They have random numbers of
// their own, and use a part of a pause, so that the other steps and their times stay as they are.
func addBackups(seed uint64, steps []step) []step {
	r := rand.New(rand.NewPCG(seed, 3))
	var added []string
	for range oneOf(r, 0, 1, 2, 3) {
		added = append(added, oneOf(r, "backup", "backup", "kill-backup"))
	}
	if !slices.Contains(measuredSeeds, seed) {
		added = append(added, oneOf(r, nil, nil, nil, []string{"restore-files"}, []string{"restore-collection"},
			[]string{"restore-collection", oneOf(r, "restore-files", "restore-collection", "abandon-restore")})...)
	}
	for _, verb := range added {
		steps = insertStep(r, steps, r.IntN(len(steps)+1), step{verb: verb, host: 1, pick: r.IntN(1000)})
	}
	return steps
}

// insertStep puts next into the pause before step i.
func insertStep(r *rand.Rand, steps []step, i int, next step) []step {
	if i < len(steps) {
		lead := min(steps[i].after, time.Duration(r.IntN(oneOf(r, 20, 200, 1000, 10000)))*time.Millisecond)
		next.after, steps[i].after = steps[i].after-lead, lead
	}
	return slices.Insert(steps, i, next)
}

// addS3 gives half of the seeds S3, with random numbers of its own. In a quarter of these it is switched on
// among the faults. The others begin with the loss of one host, which no client may notice, and then with a race.
func addS3(seed uint64, s story) story {
	if !slices.Contains([]uint64{0, 2, 3, 5}, seed%8) || slices.Contains(measuredSeeds, seed) {
		return s
	}
	r, hosts := rand.New(rand.NewPCG(seed, 4)), strings.Count(s.shape.hosts, ",")+1
	s.shape.slots = max(s.shape.slots, 5) // for one more collection
	for range 1 + r.IntN(3) {
		verb := oneOf(r, "revoke-key", "revoke-key", "restore-objects", "kill-upload", "kill-upload", "change-bucket", "change-bucket", "add-master", "lose-names", "damage-names")
		next := step{verb: verb, host: r.IntN(hosts+2) - 1, pick: r.IntN(1000), lasts: oneOf(r, time.Second, 8*time.Second)}
		s.steps = insertStep(r, s.steps, r.IntN(len(s.steps)+1), next)
	}
	s.shape.team = seed%8 == 2 // it costs as much as the rest of a story
	s.shape.nightly, s.shape.tried = seed%3 == 0, seed%3 == 1
	if r.IntN(4) == 0 {
		s.steps = insertStep(r, s.steps, r.IntN(len(s.steps)/2+1), step{verb: "enable-s3", pick: r.IntN(1000)})
		return s
	}
	fault := step{verb: oneOf(r, singleFaults...), after: drawPause(r) / 4, host: oneOf(r, -1, -1, 0, 1+r.IntN(hosts)), lasts: oneOf(r, time.Second, 3*time.Second, time.Hour)}
	s.shape.s3 = true
	s.steps = append([]step{
		{verb: "fill-bucket", pick: r.IntN(1000)}, fault, {verb: "await-whole", after: faultDelay + time.Second},
		{verb: oneOf(r, "depose", "depose", "delete-during-backup", "grow-during-backup"), pick: r.IntN(1000)},
	}, s.steps...)
	return s
}

// addTeamSteps lets the operator get at locked versions in some stories.
func addTeamSteps(seed uint64, s story) story {
	r := rand.New(rand.NewPCG(seed, 7))
	if verb := oneOf(r, "", "delete-locked", "restore-locked"); s.shape.team && s.shape.s3 && verb != "" {
		const firstChapter = 4 // of addS3
		s.steps = insertStep(r, s.steps, firstChapter+r.IntN(len(s.steps)-firstChapter+1), step{verb: verb, pick: r.IntN(1000)})
	}
	return s
}

func drawFaults(seed uint64) story {
	r := rand.New(rand.NewPCG(seed, 1))
	s, theme := story{shape: drawShape(r)}, drawTheme(r)
	for theme.shards && (s.shape.replication != "001" || strings.Count(s.shape.hosts, "v") < 3 || s.shape.disks != 2) {
		s.shape = drawShape(r)
	}
	s.shape.seed = seed
	hosts := strings.Count(s.shape.hosts, ",") + 1
	if theme.shards || s.shape.replication != "000" && r.IntN(2) == 0 {
		s.steps = append(s.steps, step{verb: "fill", pick: 1})
	}
	for chapter := range oneOf(r, 1, 1, 2) {
		if chapter > 0 {
			s.steps = append(s.steps, step{verb: "recover-by-advice", after: drawPause(r), pick: r.IntN(100)})
		}
		disasters := oneOf(r, 1, 2, 2, 3, 8) // if all is destroyed, little is left to check
		for range 2 + r.IntN(7) {
			v := verbNamed(oneOf(r, theme.verbs...))
			if v.cause&disaster != 0 {
				disasters--
				if disasters < 0 {
					continue
				}
			}
			next := step{verb: v.name, after: drawPause(r), host: r.IntN(hosts + 1), pick: r.IntN(1000)}
			next.lasts = oneOf(r, 100*time.Millisecond, time.Second, 3*time.Second, 8*time.Second, 20*time.Second, time.Hour)
			if v.cause&restored != 0 {
				next.host = 1 + r.IntN(hosts)
				s.steps = slices.Insert(s.steps, r.IntN(len(s.steps)+1), step{verb: "snapshot", after: drawPause(r), host: next.host})
				next.after += 2 * time.Second
			}
			s.steps = append(s.steps, next)
			if r.IntN(8) == 0 {
				s.steps = append(s.steps, step{verb: "inspect"})
			}
		}
	}
	return s
}

// drawTheme returns the few verbs that a story uses, so that these meet often.
func drawTheme(r *rand.Rand) (t theme) {
	others := 2 + r.IntN(5)
	if r.IntN(2) == 0 {
		t, others = oneOf(r, themes...), 2
	}
	for range others {
		t.verbs = append(slices.Clip(t.verbs), drawVerb(r).name)
	}
	return t
}

func drawPause(r *rand.Rand) time.Duration {
	return time.Duration(r.IntN(oneOf(r, 1, 50, 1000, 4000, 4000, 10000))) * time.Millisecond
}

func drawVerb(r *rand.Rand) *verb {
	sum := 0
	for _, v := range verbs {
		sum += v.weight
	}
	n := r.IntN(sum)
	for i := 0; ; i++ {
		n -= verbs[i].weight
		if n < 0 {
			return &verbs[i]
		}
	}
}

func drawShape(r *rand.Rand) shape {
	s := shape{
		hosts: oneOf(r, "mv", "mv,v", "m,v,v", "mv,v,v", "mv,mv,mv", "mv,mv,mv", "mv,mv,mv", "mv,mv,mv", "mv,mv,mv,v", "mv,mv,mv,v",
			"m,mv,mv,v,v", "mv,mv,mv,mv,mv", "m,m,m,v,v,v", "mv,mv,mv,v,v,v,v"),
		disks:       oneOf(r, 1, 1, 2, 2, 3),
		racks:       1,
		replication: "000",
		guards:      r.IntN(3) == 0,
		volumeMiB:   oneOf(r, 1, 4, 8, 8),
		slots:       oneOf(r, 3, 8, 30, 30, 30),
		writable:    oneOf(r, 1, 1, 2, 3),
		shards:      oneOf(r, "auto", "auto", "2+1"),
		codeAfter:   oneOf(r, 0, 0, 0, 10*time.Second),
		repairAfter: oneOf(r, 5*time.Second, 15*time.Second, 24*time.Hour),
		tight:       r.IntN(4) == 0,
	}
	servers := strings.Count(s.hosts, "v")
	type layout struct {
		replication    string
		racks, servers int
	}
	for {
		l := oneOf(r, layout{"000", 1, 1}, layout{"001", 1, 2}, layout{"001", 1, 2}, layout{"001", 1, 2}, layout{"001", 1, 2}, layout{"002", 1, 3},
			layout{"002", 1, 3}, layout{"010", 2, 2}, layout{"010", 3, 3}, layout{"020", 3, 3}, layout{"011", 2, 4})
		if l.servers <= servers {
			s.replication, s.racks = l.replication, l.racks
			break
		}
	}
	habits := slices.DeleteFunc([]string{"overwrite", "delete", "chunks", "ttl"}, func(string) bool { return r.IntN(4) == 0 })
	s.clients = strings.Join(habits, ",")
	return s
}
