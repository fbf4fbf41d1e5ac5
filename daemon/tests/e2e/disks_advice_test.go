//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/disks/diskset"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs"
)

// adviceStories reach the states of a host with disks, and do what its status says.
var adviceStories = map[string]func(*patient){
	"a move, and a removal that is interrupted": movedAndRemoved,
	"two masters are replaced":                  twoMastersReplaced,
	"a replaced master is the newest":           newestMasterReturns,
	"an outdated copy follows a recovery":       outdatedCopyAfterRecovery,
	"given-up masters start first":              givenUpMastersReturn,
	"a recovered master is lost too":            survivorIsLost,
	"the older given-up master is named":        olderMasterIsRefused,
	"a master is lost, and another is damaged":  lostAndDamaged,
	"one of two replaced disks is damaged":      damagedCopyIsLeft,
	"a stop leaves all copies in sync":          stopKeepsCopies,
	"only lost masters knew a volume":           unknownVolumeReturns,
	"a disk is replaced after a recovery":       replacedAfterRecovery,
	"all disks are lost":                        allDisksLost,
	"a given-up master is removed":              givenUpMasterRemoved,
	"all masters are lost":                      allMastersLost,
	"a replaced disk has the only copy":         onlyCopyReturns,
	"a removed disk has an outdated copy":       outdatedCopyReturns,
	"a replaced disk has a lost object":         lostObjectReturns,
	"a disk is added to volume.disks":           ignoredDiskIsNamed,
	"a replaced disk has missing shards":        shardsReturn,
	"strangers, faults and an old clone":        strangersAndClones,
	"the original of a clone has the only copy": originalReturns,
}

// adviceSources have the problems and the advice of a host with disks. A story must see each sentence and command in them.
var adviceSources = []string{"cluster/hostdisks.go", "cluster/leader/hostdisks.go", "cluster/leader/formerdisks.go"}

// adviceElsewhere has the beginnings of those that no story sees, and the tests that do.
var adviceElsewhere = map[string]string{
	// These need devices, another release, or more hosts.
	"unmount it, and mount a blank disk there":  "diskFaults",
	"see the cause with dmesg":                  "diskFaults",
	"%s and %s are on one device":               "TestEveryProblemEndsAsItSays",
	"add another disk with weedd disk add, and": "TestEveryProblemEndsAsItSays",
	"the store is not converted":                "TestEveryProblemEndsAsItSays",
	"unless the conversion is running":          "TestEveryProblemEndsAsItSays",
	"weedd disk convert":                        "converting",
	"uploads are refused: they need":            "TestAFullDiskBesideALostOneRefusesUploads",
	"bring back or replace a disk that":         "TestAFullDiskBesideALostOneRefusesUploads",
	"deleting frees no space in volumes":        "TestAFullDiskBesideALostOneRefusesUploads",
	// These need a further lost disk.
	"%s is an old clone, so put":                   "TestNoRecoveryFromAnOldCloneIsAdvisedWithoutAWord",
	" is an old clone, and lacks the latest":       "TestNoRecoveryFromAnOldCloneIsAdvisedWithoutAWord",
	" can be read, and may have this data":         "TestNoVolumeIsToBeForgottenWhileAFaultyDiskCanBeRead",
	"first bring it back, or replace it":           "TestNoVolumeIsToBeForgottenWhileAFaultyDiskCanBeRead",
	" cannot be read, but may have this data":      "TestNoVolumeIsToBeForgottenWhileAFurtherDiskCannotBeRead",
	"if %s was a disk of this store":               "TestADiskWithoutALabelIsKeptWhileDataIsLost",
	"the takeover may have continued from":         "TestAFormerDiskMayHaveMoreAfterATakeover",
	"so first check that no file":                  "TestAFormerDiskMayHaveMoreAfterATakeover",
	"; it may have the metadata, so":               "TestNoMetadataIsGivenUpWhileAFurtherDiskCannotBeRead",
	" may have a better copy":                      "TestAMissingDiskIsNamedBeforeAVolumeIsForgotten",
	"if the command refuses, add --force":          "TestADiskWithTheLastCopyIsNotToBeRemoved",
	"first bring back or replace each faulty disk": "TestWhatAFormerDiskIsNeededFor",
	"keep %s: it has files from before":            "TestAFormerWholeCopyIsNamedBeforeItsShardsAreForgotten",
	// These only say to wait, and last too short a time.
	"wait: weedd starts it by itself": "TestEveryProblemEndsAsItSays",
	"wait: it was replaced":           "TestNobodyIsToldToWaitForADiskThatWasReplaced",
	"wait: it is not known yet":       "TestWhatAFormerDiskIsNeededFor",
	"wait a moment for the election":  "TestRecoveryIsAdvisedOnlyWithoutAMajorityOfVotes",
}

// advice runs all stories, and then looks for advice that none has met.
func advice(t *testing.T, binary string) {
	var mu sync.Mutex
	var printed []string
	t.Cleanup(func() {
		if len(printed) == len(adviceStories) && !t.Failed() {
			wantAllAdviceIn(t, strings.Join(printed, "\n"))
		}
	})
	var stories sync.WaitGroup
	turns := make(chan struct{}, 3) // they mostly wait, but more hosts that start at once keep two processors from electing anybody
	for name, story := range adviceStories {
		stories.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			t.Run(name, func(t *testing.T) {
				p := newPatient(diskHost{&node{t: t, binary: binary}})
				story(p)
				mu.Lock()
				defer mu.Unlock()
				printed = append(printed, p.printed.String())
			})
		})
	}
	stories.Wait()
}

func wantAllAdviceIn(t *testing.T, printed string) {
	verb := regexp.MustCompile(`%[sdv]`)
	for _, path := range adviceSources {
		ast.Inspect(must(parser.ParseFile(token.NewFileSet(), "../../../"+path, nil, 0))(t), func(n ast.Node) bool {
			literal, ok := n.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING || len(strings.Fields(literal.Value)) < 2 {
				return true
			}
			text := must(strconv.Unquote(literal.Value))(t)
			for beginning := range adviceElsewhere {
				if strings.HasPrefix(text, beginning) {
					return true
				}
			}
			if !regexp.MustCompile(verb.ReplaceAllString(regexp.QuoteMeta(text), ".*")).MatchString(printed) && !slices.Contains(matchedTexts, text) {
				t.Errorf("%s: no story meets %q", path, text)
			}
			return true
		})
	}
}

// matchedTexts are looked for in other advice, and never printed by the sources.
var matchedTexts = []string{"weedd promote"}

// A patient is a host with an operator who does what the status says.
type patient struct {
	diskHost
	objects *ledger
	printed strings.Builder
	pace    <-chan time.Time // of the status, which costs a process each time
}

func newPatient(h diskHost) *patient {
	return &patient{diskHost: h, pace: time.Tick(500 * time.Millisecond)}
}

// weedd runs a command that is no advice, and lets it outlast an election.
func (p *patient) weedd(args ...string) {
	p.t.Helper()
	p.diskHost.weedd(append(args, "--timeout", wholeWithin.String())...)
}

// begin starts a store, and writes objects. With spared, the masters' disks are drained, and get none of them.
func (p *patient) begin(disks int, spared bool) {
	p.diskHost = newDiskHost(p.t, p.binary, disks)
	p.env = append(p.env, "WEEDD_MASTER_WRITABLE_VOLUMES=1", "WEEDD_VOLUME_REPAIR_RATE=0B", "WEEDD_DISKS_SURVIVE=1")
	p.logs.Expect(slices.Concat(warnings.HostDiskLost, warnings.Operated, warnings.CopyDiffers, warnings.StateLost)...)
	p.logs.Expect("operator promoted a copy", "volume forgotten at an operator's request")
	p.startWhole()
	for i := 1; spared && i <= cluster.MastersToSurvive(1); i++ {
		p.weedd("drain", "--wait", p.disk(i))
	}
	p.objects = newLedger(p.t, p.sdk())
	p.objects.end = func() {}
	p.write(16)
}

func (p *patient) write(objects int) {
	p.t.Helper()
	for range objects {
		testkit.Await(p.t, "an upload succeeds", func() error { return p.objects.writeNext(p.t.Context()) })
	}
}

// undoDrains lets the masters' disks take data again.
func (p *patient) undoDrains() {
	for i := 1; i <= cluster.MastersToSurvive(1); i++ {
		p.weedd("drain", "--undo", p.disk(i))
	}
}

// status returns what weedd status prints.
func (p *patient) status() (v cluster.View) {
	<-p.pace
	_, out, _ := tool(p.t, p.binary, "status", "--json", "--timeout", "2s", "--master", p.master())
	_ = json.Unmarshal([]byte(out), &v) // without an answer, it has no problems
	for _, problem := range v.Problems {
		fmt.Fprintln(&p.printed, problem.Headline, problem.What, problem.First, problem.Command)
	}
	paths := map[string]bool{}
	for i := 0; v.Disks != nil && i < len(v.Disks.Disks); i++ {
		if path := v.Disks.Disks[i].Path; paths[path] {
			p.t.Fatalf("%s names two disks: %+v", path, v.Disks.Disks)
		}
		paths[v.Disks.Disks[i].Path] = true
	}
	return v
}

// told waits for a problem that has all the texts.
func (p *patient) told(texts ...string) (found cluster.ViewProblem) {
	p.t.Helper()
	testkit.AwaitWithin(p.t, wholeWithin, fmt.Sprintf("the status says %q", texts), func() error {
		problems := p.status().Problems
		for _, found = range problems {
			if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(found.What+found.First+found.Command, text) }) {
				return nil
			}
		}
		return fmt.Errorf("%+v", problems)
	})
	return found
}

// isNotTold checks that no advice has one of the texts now.
func (p *patient) isNotTold(texts ...string) {
	p.t.Helper()
	for _, problem := range p.status().Problems {
		if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(problem.First+problem.Command, text) }) {
			p.t.Fatalf("the status says %+v", problem)
		}
	}
}

// typeIn gives a line to a shell, in which weedd knows this host's port and configuration, and is patient with a busy machine.
func (p *patient) typeIn(line string) (code int, output string) {
	const weedd = `weedd() {
		case $1 in
		recover | doctor) command "$program" "$@" --config "$config" ;;
		disk | drain | forget | takeover) command "$program" "$@" --master "$master" --timeout 90s ;;
		*) command "$program" "$@" --master "$master" ;;
		esac
	}; `
	code, out, errOut := tool(p.t, "sh", "-c", `program=$0 config=$1 master=$2; `+weedd+line, p.binary, p.config, p.master())
	return code, out + errOut
}

// run types a command, which must succeed.
func (p *patient) run(line string) string {
	p.t.Helper()
	code, out := p.typeIn(line)
	if code != 0 || line == "" {
		p.t.Fatalf("%q: exit code %d\n%s", line, code, out)
	}
	return out
}

// fails types a command, which must exit with 1 and say why.
func (p *patient) fails(line, why string) {
	p.t.Helper()
	if code, out := p.typeIn(line); code != 1 || !strings.Contains(out, why) {
		p.t.Fatalf("%q: exit code %d\n%s", line, code, out)
	}
}

// confirm types a command that gives something up. It must ask for --yes first.
func (p *patient) confirm(line string) (warning string) {
	p.t.Helper()
	code, warning := p.typeIn(line)
	if code == 0 || !strings.Contains(warning, "--yes") {
		p.t.Fatalf("%q: exit code %d\n%s", line, code, warning)
	}
	p.run(line + " --yes")
	return warning
}

// commandIn returns the command with one path that a step names.
func commandIn(step, command string) string {
	return regexp.MustCompile(command + ` ('[^']*'|[^ ;]+)`).FindString(step)
}

func lastWord(command string) string {
	return strings.Trim(command[strings.LastIndexByte(command, ' ')+1:], "'")
}

// unplug takes a disk out, and leaves an empty mount point. It returns where the disk is now.
func (p *patient) unplug(path string) (shelf string) {
	p.t.Helper()
	shelf = filepath.Join(must(os.MkdirTemp(filepath.Dir(p.data), "shelf"))(p.t), "disk")
	rename(p.t, path, shelf)
	mkdir(p.t, path)
	return shelf
}

// plug mounts a disk from its shelf.
func (p *patient) plug(shelf, path string) {
	p.t.Helper()
	check(p.t, syscall.Rename(shelf, path)) // unlike os.Rename, it replaces an empty directory
}

// loseTogether unplugs disks while weedd is stopped, so that neither sees the other go.
func (p *patient) loseTogether(paths ...string) (shelves []string) {
	p.stop()
	for _, path := range paths {
		shelves = append(shelves, p.unplug(path))
	}
	p.start()
	return shelves
}

// holders returns the disks with the first volume that has files.
func (p *patient) holders() (id volume.ID, paths []string) {
	testkit.Await(p.t, "a volume has files", func() error {
		v := p.status()
		for _, vol := range v.Volumes {
			if r := vol.Copies[0].Report; r != nil && r.Files > 0 {
				for _, h := range vol.Entry.InSync {
					d, _ := v.FindDisk(h.Node)
					id, paths = vol.Entry.Volume, append(paths, d.Path)
				}
				return nil
			}
		}
		return errors.New("none has")
	})
	return id, paths
}

// replaceBoth replaces two missing disks, and gives up what only they have.
func (p *patient) replaceBoth(paths []string) {
	p.run(p.told(paths[0], "add --force").Command + " --force")
	p.run(p.told("disk "+paths[1]+" is missing", "weedd disk replace").Command + " --force")
}

// isWell waits until the store is whole, and reads all objects.
func (p *patient) isWell() {
	p.t.Helper()
	p.awaitWhole()
	p.objects.verify()
}

func movedAndRemoved(p *patient) {
	p.begin(4, false)
	p.stop()
	p.unplug(p.disk(2))
	p.plug(p.disk(3), p.disk(2))
	p.plug(p.disk(4), p.disk(3))
	p.edit(`disk*"]`, `disk{1...3}"]`)
	p.start()
	missing := p.told("is missing", "mount a blank disk there, add "+p.disk(4)+" to the key disks, and reload weedd")
	p.edit(`disk{1...3}"]`, `disk*"]`)
	check(p.t, syscall.Kill(p.Pid(), syscall.SIGHUP))
	mkdir(p.t, lastWord(missing.Command))
	p.awaitWhy(p.disk(4), "no disk is mounted there")
	p.run(missing.Command)
	p.isWell()

	p.weedd("drain", p.disk(1)) // all that a removal has done until the disk is empty
	p.run(commandIn(p.told("finish its removal").First, "weedd drain --undo"))
	testkit.AwaitTrue(p.t, "the drain has ended", func() bool { return len(p.status().Drains) == 0 })
	p.isNotTold("finish its removal")
	p.weedd("drain", "--wait", p.disk(1))
	removal := p.told("finish its removal")
	offTheRoster := diskset.Request{Change: &diskset.Change{Kind: diskset.Remove, Old: p.disk(1)}} // it is interrupted again, before it has ended the vote
	must(diskset.Call(p.t.Context(), must(strconv.Atoi(p.ports[0]))(p.t), offTheRoster))(p.t)
	p.run(removal.Command)
	p.isWell()
	p.weedd("drain", p.disk(2))
	p.run(p.told("is drained", "weedd drain --undo").Command)

	p.told(p.disk(1), "delete its directory weedd-node")
	check(p.t, os.RemoveAll(filepath.Join(p.disk(1), "weedd-node")))
	p.run(p.told("weedd disk add").Command)
	p.isWell()
}

func (p *patient) awaitWhy(path, why string) {
	p.t.Helper()
	testkit.AwaitTrue(p.t, path+": "+why, func() bool {
		return slices.ContainsFunc(p.list().Disks, func(d cluster.HostDisk) bool { return d.Path == path && strings.Contains(d.Why, why) })
	})
}

func twoMastersReplaced(p *patient) {
	p.begin(3, false)
	_, lost := p.holders()
	shelves := p.loseTogether(lost...)
	p.told("bring back one of the others", "weedd recover --disk")
	for _, path := range lost {
		p.weedd("disk", "replace", "--force", path)
	}
	recovery := p.told("waiting does not help")
	for range 6 { // any master may answer
		if again := p.told("no master leads"); !reflect.DeepEqual(again, recovery) {
			p.t.Fatalf("one master says %+v, and another %+v", recovery, again)
		}
	}
	p.stop()
	p.confirm(recovery.Command)
	p.start()
	p.told("even one that was replaced or removed", "weedd forget")
	p.plug(shelves[0], p.disk(9))
	rescue := p.told("weedd disk rescue")
	p.fails("weedd disk replace --undo "+p.disk(9), "cannot be put back")
	p.fails(p.told("mend the other problems first", "weedd s3 check --sweep").Command, "nothing was swept")
	p.run(rescue.Command)
	p.isWell()
	p.run(p.told("weedd s3 check --sweep").Command)
	p.isWell()
}

func newestMasterReturns(p *patient) {
	p.begin(5, true)
	outdated := p.unplug(p.disk(1))
	p.told("disk " + p.disk(1) + " is missing")
	p.write(5)
	shelves := p.loseTogether(p.disk(2), p.disk(3))
	p.plug(outdated, p.disk(1))
	p.told("bring back one of the others")
	p.weedd("disk", "replace", "--force", p.disk(2))
	p.weedd("disk", "replace", "--force", p.disk(3))
	recovery := p.told("if a disk that was replaced can be read", "weedd recover")
	p.plug(shelves[0], p.disk(9))
	undo := p.told("weedd disk replace --undo")
	p.fails(recovery.Command, undo.Command)
	p.run(undo.Command)
	p.isWell()
	p.told(p.disk(2), "delete its directory")
	p.isNotTold("weedd s3 salvage")
}

func outdatedCopyAfterRecovery(p *patient) {
	p.begin(3, false)
	_, holders := p.holders()
	outdated := p.unplug(holders[0])
	p.run(p.told("weedd disk replace " + holders[0]).Command)
	p.awaitWhole()
	_, lost := p.holders()
	p.loseTogether(lost...)
	p.told("bring back one of the others")
	for _, path := range lost {
		p.weedd("disk", "replace", "--force", path)
	}
	recovery := p.told("waiting does not help")
	p.stop()
	p.confirm(recovery.Command)
	p.start()
	p.plug(outdated, p.disk(9))
	rescue := p.told("weedd disk rescue")
	p.beginRescue()
	p.confirm(rescue.Command)
	p.forgetLaterVolumes()
	p.isWell()
}

// recoverFirstDisk loses the other two masters, continues without them, writes 5 objects, and stops. It returns their shelves.
func (p *patient) recoverFirstDisk() (shelves []string) {
	p.begin(5, true)
	shelves = p.loseTogether(p.disk(2), p.disk(3))
	recovery := p.told("bring back one of the others", "weedd recover --disk")
	p.stop()
	p.confirm(recovery.Command)
	p.start()
	p.write(5)
	p.stop()
	return shelves
}

func givenUpMastersReturn(p *patient) {
	givenUp := p.recoverFirstDisk()
	p.logs.Expect("a disk has been in use without the master")
	first, fourth, fifth := p.unplug(p.disk(1)), p.unplug(p.disk(4)), p.unplug(p.disk(5))
	p.plug(givenUp[0], p.disk(2))
	p.plug(givenUp[1], p.disk(3))
	p.start()
	awaitReady(p.t, p.node) // no label tells of the recovery
	p.plug(first, p.disk(1))
	p.plug(fourth, p.disk(4))
	p.plug(fifth, p.disk(5))
	p.told("disk " + p.disk(2) + " has been in use without")
	p.isWell()
	p.stop()
	p.startWhole()
	p.isNotTold("repeat the uploads")
	p.loseTogether(p.disk(1))
	awaitReady(p.t, p.node)
	p.objects.verify()
}

func givenUpMasterRemoved(p *patient) {
	p.recoverFirstDisk()
	p.start()
	p.told("disk " + p.disk(2) + " is missing")
	p.weedd("disk", "replace", "--force", p.disk(2))
	p.run(commandIn(p.told("do without it", p.disk(3)).First, "weedd disk remove"))
	p.isWell()
}

func replacedAfterRecovery(p *patient) {
	p.begin(5, true)
	lost := []string{p.disk(2), p.disk(3), p.disk(4)}
	p.loseTogether(lost...)
	recovery := p.told("bring back one of the others", "weedd recover --disk")
	p.stop()
	p.confirm(recovery.Command)
	p.start()
	p.told("bring back those disks", "weedd recover --without")
	for _, path := range lost {
		p.weedd("disk", "replace", "--force", path)
	}
	recovery = p.told("a disk that was replaced never reports")
	p.stop()
	p.confirm(recovery.Command)
	p.start()
	p.isWell()
}

func allDisksLost(p *patient) {
	p.begin(3, false)
	p.loseTogether(p.disk(1), p.disk(2))
	p.told("bring back one of the others")
	p.weedd("disk", "replace", "--force", p.disk(1))
	p.unplug(p.disk(3))
	p.told("mount only blank disks")
	p.fails("weedd disk replace --force "+p.disk(3), "nothing could be rebuilt")
	p.loseTogether(p.disk(1))
	p.awaitWhole()
}

func survivorIsLost(p *patient) {
	givenUp := p.recoverFirstDisk()
	first := p.unplug(p.disk(1))
	p.plug(givenUp[0], p.disk(2))
	p.plug(givenUp[1], p.disk(3))
	mark := must(diskset.Look(vfs.OS{}, first))(p.t).Roster.Disks[1].GivenUp
	check(p.t, diskset.SetMasterAside(vfs.OS{}, p.disk(2), mark)) // it was about to join the survivor
	p.start()
	p.told("disk "+p.disk(3), "has given up its master", "wait until a master leads")
	recovery := p.told("bring back the disk with which weedd recover has continued")
	p.stop()
	p.confirm(p.withNewestDisk(recovery.Command))
	p.plug(first, p.disk(1)) // its master would lead by itself
	p.objects.stored = p.objects.stored[:len(p.objects.stored)-5]
	p.start()
	p.takeOverLaterVolumes(0)
	p.isWell()
}

// takeOverLaterVolumes waits until only so many disks are out of use, and takes over the volumes that a lost survivor has made, if there are any.
func (p *patient) takeOverLaterVolumes(lost int) {
	testkit.AwaitWithin(p.t, wholeWithin, "all disks have reported", func() error {
		if v := p.status(); v.Leader.ID == "" || len(v.Disks.Faulty()) > lost || v.AwaitsReports() {
			return fmt.Errorf("%+v", v.Problems)
		}
		return nil
	})
	if slices.ContainsFunc(p.status().Problems, func(problem cluster.ViewProblem) bool { return problem.Type == "unknown-copy" }) {
		p.run(p.told("weedd takeover").Command + " --yes")
	}
}

// withNewestDisk returns a command for a recovery, or the one that it names in its place.
func (p *patient) withNewestDisk(recovery string) string {
	_, said := p.typeIn(recovery)
	return cmp.Or(commandIn(said, "weedd recover --disk"), recovery)
}

func olderMasterIsRefused(p *patient) {
	p.begin(5, true)
	p.logs.Expect("a disk has been in use without the master")
	older := p.unplug(p.disk(1))
	p.told("disk " + p.disk(1) + " is missing")
	p.write(5)
	p.stop()
	newer := p.unplug(p.disk(2))
	p.confirm("weedd recover")
	p.start()
	awaitReady(p.t, p.node)
	p.loseTogether(p.disk(3))
	p.plug(older, p.disk(1))
	p.plug(newer, p.disk(2))
	recovery := p.told("if another mounted disk has newer metadata", "--disk "+p.disk(1))
	p.stop()
	p.fails(recovery.Command+" --yes", p.disk(2)+" has newer metadata")
	p.confirm(p.withNewestDisk(recovery.Command))
	p.start()
	p.takeOverLaterVolumes(1)
	p.weedd("disk", "replace", "--force", p.disk(3))
	p.isWell()
}

// damage overwrites 16 KiB of the only file that matches a pattern below the directory of a disk's node.
func (p *patient) damage(disk, pattern string, offset int) {
	p.run(fmt.Sprintf("yes | head -c 16384 | dd conv=notrunc,nocreat oflag=seek_bytes seek=%d of=$(ls %s/weedd-node/%s)", offset, disk, pattern))
}

func lostAndDamaged(p *patient) {
	p.begin(5, true)
	p.logs.Expect(warnings.MetadataLost...)
	p.stop()
	shelf := p.unplug(p.disk(2))
	p.damage(p.disk(1), "names/*/member/raft.db", 0)
	p.start()
	p.told("see to it that the metadata of S3 has a leader")
	p.isNotTold("weedd disk remove")
	testkit.AwaitWithin(p.t, wholeWithin, "doctor names the damaged master", func() error {
		<-p.pace
		if _, said := p.typeIn("weedd doctor"); !regexp.MustCompile(`disk1 is not ready: .*stopped keeping the metadata`).MatchString(said) {
			return errors.New(said)
		}
		return nil
	})
	for _, command := range []string{"replace", "remove"} {
		p.refuses("bring that disk back if you can", "disk", command, p.disk(2), "--timeout", "2s", "--master", p.master())
	}
	p.plug(shelf, p.disk(2))
	p.isWell()

	p.stop()
	p.unplug(p.disk(2))
	p.damage(p.disk(3), "raft/raft.db", 0)
	p.start()
	recovery := p.told("bring back one of the others", "weedd recover --disk "+p.disk(1))
	p.stop()
	p.confirm(recovery.Command)
	p.start()
	p.takeOverLaterVolumes(1)
	p.run(p.told("weedd disk replace " + p.disk(2)).Command)
	p.isWell()
}

func unknownVolumeReturns(p *patient) {
	p.begin(3, false)
	first := p.unplug(p.disk(1))
	p.told("disk " + p.disk(1) + " is missing")
	p.run("echo kept >" + p.data + "/file && weedd upload --collection new --manifest " + p.data + "/list " + p.data + "/file")
	shelves := p.loseTogether(p.disk(2), p.disk(3))
	p.plug(first, p.disk(1))
	recovery := p.told("bring back one of the others", "weedd recover --disk")
	p.stop()
	p.confirm(recovery.Command)
	p.start()
	awaitReady(p.t, p.node)
	for _, path := range []string{p.disk(2), p.disk(3)} {
		p.weedd("disk", "replace", "--force", path)
	}
	p.logs.Expect("a disk has been in use without the master")
	p.plug(shelves[0], p.disk(8))
	p.plug(shelves[1], p.disk(9))
	p.told("disk "+p.disk(8)+" has been in use without", "when you unmount the disk")
	p.fails(p.told("weedd disk rescue").Command, "run the weedd takeover that weedd status prints")
	p.run(p.told("weedd takeover --without").Command + " --yes")
	p.isWell()
	p.run("weedd download " + p.data + "/list " + p.data + "/back && grep -r kept " + p.data + "/back")
	p.isNotTold("weedd disk rescue", "delete its directory")
}

func allMastersLost(p *patient) {
	p.begin(5, true)
	masters := []string{p.disk(1), p.disk(2), p.disk(3)}
	shelves := p.loseTogether(masters...)
	p.told("0 of the 3 disks with the metadata", "bring them back")
	if code, out := p.typeIn("weedd status --timeout 2s"); code != 2 || !regexp.MustCompile(`disk3 +data, metadata +missing`).MatchString(out) {
		p.t.Fatalf("exit code %d\n%s", code, out)
	}
	for i, path := range masters {
		p.plug(shelves[i], path)
	}
	p.isWell()

	shelves = p.loseTogether(masters...)
	p.told("bring them back")
	for _, path := range masters {
		p.run("weedd disk replace --force " + path)
	}
	for i, path := range masters[:2] {
		p.unplug(path)
		p.plug(shelves[i], path)
		undo := p.told("weedd disk replace --undo " + path)
		p.isNotTold("weedd takeover")
		p.run(undo.Command)
	}
	p.isWell()

	_, out := p.typeIn("echo kept >" + p.data + "/file && weedd upload --manifest " + p.data + "/list " + p.data + "/file")
	p.loseTogether(masters...)
	for _, path := range masters {
		p.told("bring them back", "weedd disk replace --force for each")
		p.run("weedd disk replace --force " + path)
	}
	p.run(p.told("only a backup has now").Command + " --yes")
	testkit.AwaitWithin(p.t, wholeWithin, "the file by id is back", func() error {
		if code, said := p.typeIn("weedd download " + p.data + "/list " + p.data + "/back && grep -r kept " + p.data + "/back"); code != 0 {
			return errors.New(out + said)
		}
		return nil
	})
}

func onlyCopyReturns(p *patient) {
	p.begin(5, true)
	_, lost := p.holders()
	shelves := p.loseTogether(lost...)
	awaitReady(p.t, p.node)
	p.undoDrains()
	p.told("only if it is permanently lost, replace it with weedd disk replace --force")
	p.fails("weedd disk remove --force "+lost[0], "weedd disk replace --force")
	mkdir(p.t, p.disk(6))
	p.told(p.disk(6), "--old")
	check(p.t, os.Remove(p.disk(6)))
	p.replaceBoth(lost)
	p.told("even one that was replaced or removed", "weedd forget")

	p.plug(shelves[0], p.disk(8))
	p.plug(shelves[1], p.disk(9))
	p.told("keep its files")
	rescue := p.told("weedd disk rescue")
	p.told("first rescue the data on")
	p.isNotTold("weedd forget", "delete its directory")
	files := "cd " + p.data + " && find disk8 disk9 -type f -exec cksum {} + | sort"
	before := p.run(files)
	p.beginRescue()
	p.told("is left over and not served")
	p.told(rescue.Command)
	p.run(rescue.Command)
	p.objects.verify()
	p.isWell()
	if after := p.run(files); after != before {
		p.t.Errorf("the former disks were changed from\n%s\nto\n%s", before, after)
	}
	p.isNotTold("weedd disk rescue")
	p.refuses("is not known to have data", "disk", "rescue", p.disk(9), "--master", p.master())
}

func lostObjectReturns(p *patient) {
	p.begin(5, true)
	p.logs.Expect(warnings.Damaged...)
	id, holders := p.holders()
	p.stop()
	shelf := p.unplug(holders[0])
	p.damage(holders[1], "volumes/*_"+id.String()+".dat", 100)
	p.start()
	awaitReady(p.t, p.node)
	p.undoDrains()
	p.run(p.told(holders[0], "weedd disk replace").Command)
	p.told("weedd s3 check --accept-loss")

	p.plug(shelf, p.disk(9))
	salvage := p.told(p.disk(9), "weedd s3 salvage --from").Command
	p.isNotTold("accept")
	p.refuses(salvage, "disk", "rescue", p.disk(9), "--master", p.master())
	p.run(salvage)
	p.isWell()
}

func ignoredDiskIsNamed(p *patient) {
	p.begin(3, false)
	p.logs.Expect("a setting is ignored")
	p.stop()
	p.edit("[s3]", fmt.Sprintf("[[volume.disks]]\npath = %q\n[s3]", p.t.TempDir()))
	p.startWhole()
	p.told("volume.disks has no effect", "weedd disk add")
}

// The nodes end in any order, so the story takes several stops.
func stopKeepsCopies(p *patient) {
	p.begin(5, true)
	_, holders := p.holders()
	for range 4 {
		shelves := p.loseTogether(holders...)
		p.told("0 of 2 copies available")
		for _, vol := range p.status().Volumes {
			if len(vol.Entry.InSync) != 2 {
				p.t.Errorf("after a stop: %+v", vol.Entry)
			}
		}
		for i, path := range holders {
			p.plug(shelves[i], path)
		}
		p.isWell()
	}
}

func damagedCopyIsLeft(p *patient) {
	p.begin(5, true)
	id, lost := p.holders()
	shelves := p.loseTogether(lost...)
	awaitReady(p.t, p.node)
	p.undoDrains()
	p.replaceBoth(lost)
	p.damage(shelves[0], "volumes/*_"+id.String()+".dat", 100)
	p.plug(shelves[0], p.disk(8))
	p.told("weedd disk rescue " + p.disk(8))
	p.plug(shelves[1], p.disk(9))
	testkit.AwaitTrue(p.t, "both disks are read", func() bool {
		return slices.ContainsFunc(p.list().Former, func(c cluster.FormerCopy) bool { return c.Path == p.disk(9) })
	})
	if code, said := p.typeIn("weedd disk rescue " + p.disk(8)); code != 2 || !strings.Contains(said, "to try that, unmount "+p.disk(8)) {
		p.t.Fatalf("exit code %d\n%s", code, said)
	}
	p.unplug(p.disk(8))
	p.run(p.told("weedd disk rescue " + p.disk(9)).Command)
	p.isWell()
}

// beginRescue does what a rescue does that is interrupted twice: after its copying, and after its disk has restarted.
func (p *patient) beginRescue() {
	p.t.Helper()
	host := p.status().Disks
	to := must(diskset.Rescue(p.t.Context(), host.Former[0], host.Members()))(p.t)
	others := slices.DeleteFunc(host.Members(), func(d cluster.HostDisk) bool { return d == to })
	if again := must(diskset.Rescue(p.t.Context(), host.Former[0], append(others, to)))(p.t); again != to {
		p.t.Errorf("the copy went to %s, and then to %s", to.Path, again.Path)
	}
	must(diskset.Call(p.t.Context(), must(strconv.Atoi(p.ports[0]))(p.t), diskset.Request{Restart: to.Path}))(p.t)
}

func outdatedCopyReturns(p *patient) {
	p.begin(6, true)
	_, first := p.holders()
	removed := p.unplug(first[0])
	p.run(commandIn(p.told("do without it").First, "weedd disk remove"))
	check(p.t, os.Remove(first[0]))
	if problems := p.status().Problems; slices.ContainsFunc(problems, func(problem cluster.ViewProblem) bool { return problem.Type == "volume-degraded" }) {
		p.t.Errorf("the removal has returned before the rebuild: %+v", problems)
	}
	early := len(p.objects.stored)
	p.write(5)
	_, lost := p.holders()
	p.loseTogether(lost...)
	awaitReady(p.t, p.node)
	p.undoDrains()
	p.replaceBoth(lost)
	p.plug(removed, first[0])
	if said := p.confirm(p.told("weedd disk rescue").Command); !strings.Contains(said, "is outdated: it may lack") || !strings.Contains(said, "objects of S3") {
		p.t.Errorf("the command has said only: %s", said)
	}
	p.forgetLaterVolumes()
	p.told("5 objects of S3 cannot be read")
	p.objects.stored = p.objects.stored[:early]
	p.isWell()
	p.told(first[0], "keep its files")
}

// forgetLaterVolumes gives up the volumes that a rescued disk never had, if there are any.
func (p *patient) forgetLaterVolumes() {
	for _, problem := range p.status().Problems {
		if strings.HasPrefix(problem.Command, "weedd forget") {
			p.confirm(problem.Command)
		}
	}
}

func shardsReturn(p *patient) {
	p.begin(6, true)
	for range 12 { // shards must save space
		p.objects.begun += 15
		p.write(1)
	}
	id, _ := p.holders()
	p.weedd("code", id.String())
	p.awaitShards()
	lost := []string{p.disk(4), p.disk(5)}
	testkit.Await(p.t, "no disk has the whole volume", func() error {
		if whole, _ := filepath.Glob(p.data + "/*/weedd-node/volumes/*_" + id.String() + ".dat"); len(whole) > 0 {
			return fmt.Errorf("%v", whole)
		}
		return nil
	})
	shelves := p.loseTogether(lost...)
	awaitReady(p.t, p.node)
	p.undoDrains()
	p.replaceBoth(lost)
	p.told("shards are available", "even one that was replaced or removed")
	p.plug(shelves[1], p.disk(9))
	rescue := p.told("weedd disk rescue")
	p.isNotTold("weedd forget", "delete its directory")
	p.run(rescue.Command)
	p.isWell()
}

func originalReturns(p *patient) {
	p.begin(5, true)
	_, holders := p.holders()
	p.stop()
	clone := filepath.Join(filepath.Dir(p.data), "clone")
	p.run("cp -a " + holders[0] + " " + clone)
	p.startWhole()
	p.write(5)
	p.stop()
	original := p.unplug(holders[0])
	p.unplug(holders[1])
	p.plug(clone, holders[0])
	p.start()
	p.told("5 objects of S3 cannot be read")
	p.plug(original, p.disk(8))
	p.told("5 objects of S3 cannot be read", p.disk(8), "unmount "+holders[0])
	p.told("it may have later writes than " + holders[0])
	p.undoDrains()
	p.run(p.told("weedd disk replace " + holders[1]).Command)
	p.awaitWhole()
	p.stop()
	p.unplug(holders[0])
	check(p.t, os.Remove(holders[0]))
	p.start()
	awaitReady(p.t, p.node)
	p.isWell()
}

func strangersAndClones(p *patient) {
	p.begin(4, false)
	_, holders := p.holders()
	original := holders[0]
	p.stop()
	clone := filepath.Join(filepath.Dir(p.data), "clone")
	p.run("cp -a " + original + " " + clone)
	p.startWhole()
	p.write(5)
	p.stop()
	p.unplug(original)
	check(p.t, os.Remove(original))
	p.plug(clone, p.disk(7))
	p.start()
	p.told("disk " + p.disk(7) + " is an old clone")
	p.isWell()

	check(p.t, os.Symlink(holders[1], p.disk(8)))
	p.told(p.disk(8), "again, or a clone of it", "unmount it")
	check(p.t, os.Remove(p.disk(8)))

	pid := (&loopHost{diskHost: p.diskHost}).workerOf(p.disk(7))
	check(p.t, syscall.Kill(pid, syscall.SIGSTOP))
	p.told("is hanging", "remove the cause, which dmesg may show", "umount -l")
	_ = syscall.Kill(pid, syscall.SIGCONT) // it is killed after half a minute
	p.isWell()

	label := filepath.Join(p.disk(7), "weedd-node", "label")
	check(p.t, os.Symlink(p.data, clone)) // a directory cannot be read as a label
	rename(p.t, clone, label)
	p.told("is failing", "remove that cause")
	check(p.t, os.Remove(label))
	p.isWell()
}
