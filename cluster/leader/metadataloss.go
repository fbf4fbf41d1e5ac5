package leader

import (
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// Problems of metadata that is lost. Each lasts until the operator accepts the loss, by its command.
const (
	sweepSpares     problemType = "sweep-spares"
	metadataDropped problemType = "names-dropped"
	s3LeftOver      problemType = "s3-left-over"
)

// metadataLossProblems reports each loss of S3's metadata that an operator has not accepted yet, in the present store
// or of an earlier one. Call it only while the metadata is served. Until then, weedd recover may yet make an earlier
// store the present one.
func metadataLossProblems(v *cluster.View) (problems []cluster.ViewProblem) {
	losses, headline := v.S3.Losses(), "metadata may be lost"
	// A loss is certain if it is known which changes were dropped, or if a whole earlier store was given up.
	isCertain := func(l cluster.NamesLoss) bool { return l.Dropped != "" || l.Store != v.S3.Store }
	if slices.ContainsFunc(losses, isCertain) {
		headline = "metadata is lost"
	}
	for _, loss := range losses {
		if loss.Store == v.S3.Store {
			problems = append(problems, withHeadline(presentLossProblem(loss, v.Backup), headline).WithRemedy(regaining))
			continue
		}
		collection := volume.ReservedCollection(loss.Store)
		p := warnProblem(s3LeftOver, "collection %s has the data of earlier objects of S3, whose metadata is gone",
			collection)
		steps := append(waysBack(v.Backup), "make sure that you need none of the rest, because it will be deleted")
		p = withFirstStep(withHeadline(p, headline), "%s", strings.Join(steps, cluster.Then))
		p = withCommand(p, "", "weedd collection delete", collection)
		problems = append(problems, p.WithRemedy(cluster.Remedy{Kind: cluster.RegainMetadata, Collection: collection}))
	}
	isSame := func(a, b cluster.ViewProblem) bool { return a.What == b.What } // as after several recoveries of one store
	return slices.CompactFunc(problems, isSame)
}

// regaining is the remedy for lost metadata of the present store.
var regaining = cluster.Remedy{Kind: cluster.RegainMetadata}

// presentLossProblem reports that the present store may have lost changes of its metadata, or certainly has if
// loss.Dropped describes them. Its steps revoke the keys that work again because their changes are lost, restore what
// can be restored, and then accept the loss.
func presentLossProblem(loss cluster.NamesLoss, backup *cluster.ViewBackup) cluster.ViewProblem {
	const paused = "lifecycle rules are paused, and older data that belongs to no object is kept"
	p := warnProblem(sweepSpares, "since a recovery, the metadata of S3 may lack its newest changes; %s", paused)
	if loss.Dropped != "" {
		until := loss.At.UTC().Format("2006-01-02 15:04 MST")
		p = warnProblem(metadataDropped, "the metadata of S3 has lost changes from before %s: %s; %s",
			until, loss.Dropped, paused)
	}
	var steps []string
	if len(loss.Keys) > 0 {
		key := volume.ShellQuote(loss.Keys[0])
		p.What += fmt.Sprintf("; keys that were removed or disabled, or whose secrets, "+
			"policies or role as an admin had changed, work again as before: %q", loss.Keys)
		steps = append(steps, fmt.Sprintf("repeat the change of each such key, now and after a restore, "+
			"or revoke the key, as in weedd s3 key remove %[1]s, "+
			"weedd s3 key disable %[1]s or weedd s3 key set %[1]s --rotate", key))
	}
	steps = append(steps, waysBack(backup)...)
	steps = append(steps, "make sure that you need nothing that will be deleted: "+
		"the data that weedd s3 check finds without an object, and what weedd s3 lifecycle shows as due")
	return withCommand(withFirstStep(p, "%s", strings.Join(steps, cluster.Then)), "", "weedd s3 check --sweep")
}

// waysBack advises a restore, and then the salvage of what no backup has.
func waysBack(backup *cluster.ViewBackup) []string {
	return []string{backup.RestoreAdvice("s3://"),
		"copy the objects that still lack their metadata with weedd s3 salvage --bucket salvaged"}
}
