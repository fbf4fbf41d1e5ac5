package fix

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"weedd/cluster"
)

// takeOver puts the volumes into use that no master knows.
func (r *run) takeOver(s step) error {
	r.begin("The disks have data that no running master knows. Its masters have lost their state, or are those of another store.")
	if r.view.Leader.ID == "" && !r.view.IsOnlyDisks() {
		if survivors, err := r.survivors(); err != nil {
			return err
		} else if len(survivors) > 0 {
			r.toDo("Run weedd fix on %s, whose master still has its state.", r.hostOfMaster(survivors[0].On))
			return errWait
		}
	}
	r.say("If any host or disk still has the state of an earlier master, start that instead: it also has the objects' names.")
	if err := r.askOrWait(Question{Topic: IsStateGone, Remedy: s.Remedy, Text: "Is the state of all earlier masters gone for good?"}); err != nil {
		if errors.Is(err, errWait) && s.problems[0].Severity != cluster.SeverityError { // the store works without that data
			return errDeclined
		}
		r.toDo("Start each host that was a master, with its /var/lib/weedd.")
		return err
	}
	takeover, err := r.askWhatIsOut(s)
	if err != nil {
		return err
	}
	r.say("This step is final. Data on disks that are missing now stays out, and deleted collections may return.")
	if err := r.confirmLoss(s, "take over"); err != nil {
		return orWait(err)
	}
	if err := r.change(append(takeover, "--yes")...); err != nil {
		return err
	}
	r.toDo("Repeat each earlier weedd drain, weedd readonly and weedd replication that you still need.")
	return nil
}

// askWhatIsOut shows what a takeover finds, and returns its command, with the hosts or disks that are gone for good.
func (r *run) askWhatIsOut(s step) (takeover []string, _ error) {
	takeover, without := []string{"takeover"}, s.Paths
	if err := r.show("takeover", "--dry-run"); err != nil {
		return nil, err
	}
	if !r.view.IsOnlyDisks() {
		r.say("Every host that had data should be among those volume servers, with all its disks.")
		text := fmt.Sprintf("Which hosts have lost disks for good? Type their addresses, or the word %s. Enter waits:", None)
		answer, err := r.ask(Question{Topic: WhichHostsAreOut, Remedy: s.Remedy, Text: text})
		if err != nil || answer == "" {
			r.toDo("Start every host that had data, with all its disks.")
			return nil, cmp.Or(err, errWait)
		}
		without = strings.Fields(strings.ReplaceAll(answer, ",", " "))
		if strings.EqualFold(answer, None) {
			without = nil
		}
	}
	if len(without) == 0 {
		return takeover, nil
	}
	takeover = append(takeover, "--without="+strings.Join(without, ","))
	r.say("Without %s:", strings.Join(without, " and "))
	return takeover, r.show(append(takeover, "--dry-run")...)
}
