package leader

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// problemType is the value of cluster.ViewProblem.Type. Declare each as a constant of this
// type, in any file of the package: TestEveryProblemEndsAsItSays finds it there, and needs a
// case that causes the problem and ends it.
type problemType string

// Problems of nodes and their disks.
const (
	nodeDown        problemType = cluster.ProblemNodeDown
	nodeDrained     problemType = "node-drained"
	nodeReplaced    problemType = "node-replaced"
	nodeUnheard     problemType = "node-unheard"
	nodeNotReady    problemType = "node-not-ready"
	nameShared      problemType = "name-shared"
	masterDown      problemType = cluster.ProblemMasterDown
	masterUnseen    problemType = "master-unseen"
	masterOld       problemType = "master-old"
	upgradeAwaited  problemType = "upgrade-awaited"
	wrongClusterKey problemType = "strange-key"
	noClusterKey    problemType = "no-cluster-key"
	deletesRefused  problemType = "deletes-refused"
	clockWrong      problemType = "clock-wrong"
	diskFull        problemType = "disk-full"
	diskFailed      problemType = "disk-failed"
	diskDrained     problemType = "disk-drained"
	dropsStalled    problemType = "drops-stalled"
	drainStuck      problemType = "drain-stuck"
)

// Problems of volumes and their copies.
const (
	volumeUnreadable  problemType = "volume-unreadable"
	volumeUnwritable  problemType = "volume-unwritable"
	volumeDegraded    problemType = "volume-degraded"
	volumeReadOnly    problemType = "volume-read-only"
	singleCopies      problemType = "single-copies"
	copiesTogether    problemType = "copies-together"
	repairStuck       problemType = "repair-stuck"
	copyingStalled    problemType = "copying-stalled"
	primaryDown       problemType = "primary-down"
	volumesUnsure     problemType = "volumes-unsure"
	volumesUnreported problemType = "volumes-untold"
	recordsDamaged    problemType = "records-damaged"
	unknownCopy       problemType = "unknown-copy"
	copyLeftOver      problemType = "copy-left-over"
	filesUnusable     problemType = "files-unusable"
	asideKept         problemType = "aside-kept"
	asideUnique       problemType = "aside-unique"
	compactionOff     problemType = "compaction-off"
	shardsStuck       problemType = "shards-stuck"
	codingFailed      problemType = "coding-failed"
	codingShort       problemType = "coding-short"
)

// Problems of SeaweedFS's files.
const (
	notAdopted           problemType = "not-adopted"
	adoptionRuns         problemType = "adoption-runs"
	adoptionRefused      problemType = "adoption-refused"
	adoptionFailed       problemType = "adoption-failed"
	filesChanged         problemType = "files-changed"
	indexLeftOver        problemType = "index-left-over"
	foreignShardsLost    problemType = "foreign-shards-lost"
	foreignShardsMissing problemType = "foreign-shards-missing"
	foreignShardsMixed   problemType = "foreign-shards-mixed"
	foreignShardsBehind  problemType = "foreign-shards-behind"
)

func infoProblem(t problemType, format string, args ...any) cluster.ViewProblem {
	return cluster.ViewProblem{Type: string(t), Severity: cluster.SeverityInfo, What: fmt.Sprintf(format, args...)}
}

func warnProblem(t problemType, format string, args ...any) cluster.ViewProblem {
	return cluster.ViewProblem{Type: string(t), Severity: cluster.SeverityWarn, What: fmt.Sprintf(format, args...)}
}

func errorProblem(t problemType, format string, args ...any) cluster.ViewProblem {
	return cluster.ViewProblem{Type: string(t), Severity: cluster.SeverityError, What: fmt.Sprintf(format, args...)}
}

func isOfType(p cluster.ViewProblem, types ...problemType) bool {
	return slices.Contains(types, problemType(p.Type))
}

func hasProblem(problems []cluster.ViewProblem, t problemType) bool {
	return slices.ContainsFunc(problems, func(p cluster.ViewProblem) bool { return isOfType(p, t) })
}

// withoutProblems deletes the problems of these types, as slices.DeleteFunc does.
func withoutProblems(problems []cluster.ViewProblem, types ...problemType) []cluster.ViewProblem {
	return slices.DeleteFunc(problems, func(p cluster.ViewProblem) bool { return isOfType(p, types...) })
}

// withHeadline gives a warning a headline, which weedd status shows in place of the word "healthy". Unlike an error,
// such a warning does not fail weedd status --whole.
func withHeadline(p cluster.ViewProblem, headline string) cluster.ViewProblem {
	p.Headline = headline
	return p
}

// about sets the subject of the problems to the name of a node, disk or target, so that the owner gets a separate
// message for each subject. It changes the problems in place, and returns them.
func about(name string, problems ...cluster.ViewProblem) []cluster.ViewProblem {
	for i := range problems {
		problems[i].About = name
	}
	return problems
}

// withFirstStep sets what a person must do about a problem. If the problem has a command, this step comes before that
// command. Otherwise the step alone ends the problem. The problem loses its remedy.
func withFirstStep(p cluster.ViewProblem, format string, args ...any) cluster.ViewProblem {
	return p.WithFirst(fmt.Sprintf(format, args...))
}

// withStepBefore puts a step before those of a problem, which loses its remedy.
func withStepBefore(p cluster.ViewProblem, step string) cluster.ViewProblem {
	return p.WithFirst(strings.TrimSuffix(step+cluster.Then+p.First, cluster.Then))
}

// withStepAfter puts a step after those of a problem, which loses its remedy.
func withStepAfter(p cluster.ViewProblem, step string) cluster.ViewProblem {
	return p.WithFirst(p.First + cluster.Then + step)
}

// withOnlyStep replaces all advice of a problem, including its command, by one step.
func withOnlyStep(p cluster.ViewProblem, format string, args ...any) cluster.ViewProblem {
	p.Command, p.On = "", ""
	return withFirstStep(p, format, args...)
}

const startCommand = "systemctl start weedd"

// withCommand adds to a problem the command that ends it. A command that can lose data never has
// --yes. address is an address of the host to run it on; "" for any host with a master. The
// arguments may be any text.
func withCommand(p cluster.ViewProblem, address, command string, arguments ...string) cluster.ViewProblem {
	p.On = hostOf(address)
	for _, a := range arguments {
		command += " " + volume.ShellQuote(a)
	}
	p.Command = command
	return p
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}
