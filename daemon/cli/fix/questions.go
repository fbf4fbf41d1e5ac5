package fix

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/cli/command"
)

// A Question is something that only a person can answer. An empty answer never changes anything.
type Question struct {
	Topic  Topic
	Text   string
	Phrase string // what must be typed to agree to a loss; "" if "yes" will do, or the answer is free

	Remedy cluster.Remedy // the step that asks
	Node   cluster.NodeID // the node that it is about, if any
	Host   string         // that node's last address, without a port
	Path   string         // the disk that it is about, if any
}

// Topic says what a Question asks.
type Topic string

// The topics.
const (
	IsHostGone       Topic = "is this host gone for good?"
	IsStateGone      Topic = "is what this node or these masters had gone for good?"
	IsDiskGone       Topic = "is this disk gone for good?"
	IsDone           Topic = "has the person done what was printed?"
	IsNoSalvageOn    Topic = "is no salvage running elsewhere?"
	WhichHostsAreOut Topic = "which hosts have lost their disks?"
	WhereIsBackup    Topic = "where is the backup?"
	MayStart         Topic = "may weedd start here?"
	MayRestore       Topic = "is the backup to be restored?"
	MayBePublic      Topic = "are the public buckets of the backup to be public again?"
	MaySalvage       Topic = "are objects to be salvaged?"
	MayEncrypt       Topic = "is encryption to be turned on again?"
	MaySkip          Topic = "may the run go on without a restore or a salvage?"
	MayLeaveOut      Topic = "may the deletion go on, although the restore has left something out?"
	MayGoOn          Topic = "is this harmless step to be taken?"
	MayLose          Topic = "is this to be given up?"
)

// None is the answer that there is no backup, or no such host.
const None = "none"

// AtTerminal returns an Options.Ask that reads lines.
func AtTerminal(in io.Reader, out io.Writer) func(context.Context, Question) (string, error) {
	lines := bufio.NewReader(in)
	return func(ctx context.Context, q Question) (string, error) {
		fmt.Fprint(out, command.EscapeLine(q.Text), " ")
		answers := make(chan string, 1)
		go func() { // Ctrl-C does not end the read
			answer, _ := lines.ReadString('\n') // the end of the input is an empty answer
			answers <- answer
		}()
		select {
		case answer := <-answers:
			return answer, nil
		case <-ctx.Done():
			fmt.Fprintln(out)
			return "", ctx.Err()
		}
	}
}

func (r *run) ask(q Question) (string, error) {
	if r.Ask == nil {
		r.say("The next question would be: %s", q.Text)
		return "", errNoTerminal
	}
	if err := r.ctx.Err(); err != nil {
		return "", err
	}
	answer, err := r.Ask(r.ctx, q)
	return strings.TrimSpace(answer), err
}

// askYes returns nil for yes, and otherwise refusal.
func (r *run) askYes(q Question, refusal error) error {
	for {
		answer, err := r.ask(q)
		answer = strings.ToLower(answer)
		switch {
		case err != nil:
			return err
		case answer == "y" || answer == "yes":
			return nil
		case slices.Contains([]string{"", "n", "no", "w", "wait"}, answer):
			return refusal
		}
		r.say("Type yes, or only press Enter.")
	}
}

// askOrWait asks for a fact. Without a yes, the run ends.
func (r *run) askOrWait(q Question) error {
	q.Text += " [yes/WAIT]"
	return r.askYes(q, errWait)
}

// offer asks whether to take a step that loses nothing.
func (r *run) offer(s step, topic Topic, question string) error {
	return r.askYes(Question{Topic: topic, Remedy: s.Remedy, Text: question + " [y/N]"}, errDeclined)
}

// askPhrase lets the person agree to a loss.
func (r *run) askPhrase(s step, phrase string) error {
	q := Question{Topic: MayLose, Remedy: s.Remedy, Phrase: phrase}
	q.Text = fmt.Sprintf("Type %q, or only press Enter to wait:", phrase)
	for {
		answer, err := r.ask(q)
		answer = strings.Join(strings.Fields(strings.Trim(answer, `"`)), " ")
		switch {
		case err != nil:
			return err
		case answer == "":
			return errDeclined
		case strings.EqualFold(answer, phrase):
			return nil
		}
		r.say("That is not the phrase.")
	}
}

// confirmLoss asks for the phrase, and then makes sure that the step is still due.
func (r *run) confirmLoss(s step, phrase string) error {
	if err := r.askPhrase(s, phrase); err != nil {
		return err
	}
	return r.makeSure(s)
}
