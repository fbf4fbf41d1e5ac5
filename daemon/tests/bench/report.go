//go:build e2e

package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	hdr "github.com/HdrHistogram/hdrhistogram-go"
)

// report is the outcome.
type report struct {
	Size    int       `json:"size"` // bytes of a small file
	Rounds  int       `json:"rounds"`
	Seconds float64   `json:"seconds"` // of each drive
	Rates   []rateRow `json:"rates"`
	Half    []rateRow `json:"half"` // at half of the rates
	Large   []rateRow `json:"large"`
	Copies  []copyRow `json:"copies"`
	Ratios  []rateCmp `json:"ratios"`
}

// rateRow is what one series did, over all rounds.
type rateRow struct {
	Series      string  `json:"series"`
	Connections int     `json:"concurrency"`
	PerSecond   float64 `json:"per_second"` // median of the rounds
	CPU         float64 `json:"cpu_us"`     // of the server, for one response; median of the rounds
	P50         float64 `json:"p50_ms"`
	P99         float64 `json:"p99_ms"`
	Size        int     `json:"size,omitempty"` // bytes of a large file
}

// copyRow is what one way to copy volumes did, over all rounds.
type copyRow struct {
	Series      string  `json:"series"`
	MBPerSecond float64 `json:"mb_per_second"` // median of the rounds
	CPU         float64 `json:"cpu_s_per_gib"` // of the command and the server; median of the rounds
	Memory      float64 `json:"memory_mib"`    // of the command; the peak of all rounds
	MemoryAim   float64 `json:"memory_aim_mib,omitempty"`
}

func newReport(o options, small, half, large, copied []*turn) *report {
	rep := &report{Size: o.size, Rounds: o.rounds, Seconds: o.duration.Seconds(), Rates: rows(small), Half: rows(half), Large: rows(large), Copies: copyRows(copied)}
	type key struct {
		series      string
		connections int
	}
	turns := map[key]*turn{}
	all := slices.Concat(small, large, copied)
	for _, t := range all {
		turns[key{t.String(), t.connections}] = t
	}
	for _, q := range compare(o) {
		for _, num := range all {
			if den := turns[key{q.den, num.connections}]; den != nil && num.String() == q.num {
				rep.Ratios = append(rep.Ratios, q.of(num, den))
			}
		}
	}
	return rep
}

func rows(turns []*turn) (rows []rateRow) {
	for _, t := range turns {
		var cpu []float64
		latency := hdr.New(1, 60_000_000, 3)
		for _, r := range t.runs {
			cpu = append(cpu, float64(r.cpu.Nanoseconds())/1000)
			latency.Merge(r.latency)
		}
		rows = append(rows, rateRow{t.String(), t.connections, t.perSecond(), median(cpu),
			float64(latency.ValueAtQuantile(50)) / 1000, float64(latency.ValueAtQuantile(99)) / 1000, t.size})
	}
	return rows
}

func copyRows(turns []*turn) (rows []copyRow) {
	for _, t := range turns {
		var cpu, memory []float64
		for _, r := range t.runs {
			cpu, memory = append(cpu, r.cpu.Seconds()), append(memory, float64(r.memory)/mib)
		}
		row := copyRow{Series: t.String(), MBPerSecond: t.perSecond(), CPU: median(cpu)}
		if t.doer.name != "cp" {
			row.Memory, row.MemoryAim = slices.Max(memory), memoryAim
		}
		rows = append(rows, row)
	}
	return rows
}

func (t *turn) perSecond() float64 {
	var rates []float64
	for _, r := range t.runs {
		rates = append(rates, r.rate)
	}
	return median(rates)
}

func (rep *report) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	for _, part := range []struct {
		title string
		rows  []rateRow
	}{{fmt.Sprintf("%d bytes", rep.Size), rep.Rates}, {"at half that rate", rep.Half}} {
		if len(part.rows) == 0 {
			continue
		}
		fmt.Fprintf(w, "%s\tconnections\tper second\tp50 ms\tp99 ms\tserver's processor time, µs\t\n", part.title)
		for _, r := range part.rows {
			fmt.Fprintf(w, "%s\t%d\t%.0f\t%.2f\t%.2f\t%.1f\t\n", r.Series, r.Connections, r.PerSecond, r.P50, r.P99, r.CPU)
		}
		fmt.Fprint(w, "\t\t\t\t\t\t\n")
	}
	if len(rep.Large) > 0 {
		fmt.Fprint(w, "large files\tconnections\tMB/s\tp50 ms\tp99 ms\tserver's processor time, s/GiB\t\n")
		for _, r := range rep.Large {
			size := float64(r.Size)
			fmt.Fprintf(w, "%s\t%d\t%.0f\t%.1f\t%.1f\t%.2f\t\n", r.Series, r.Connections, r.PerSecond*size/1e6, r.P50, r.P99, r.CPU/1e6*(1<<30)/size)
		}
		fmt.Fprint(w, "\t\t\t\t\t\t\n")
	}
	rep.printCopies(w)
	fmt.Fprintf(w, "ratio, median of %d\tconnections\tratio\trange\taim\t\n", rep.Rounds)
	for _, r := range rep.Ratios {
		aim := ""
		if r.Aim != 0 {
			aim = fmt.Sprintf("%.2f %s", r.Aim, verdict(r.Reached))
		}
		fmt.Fprintf(w, "%s\t%d\t%.2f\t%.2f-%.2f\t%s\t\n", r.Name, r.Connections, r.Ratio, r.Low, r.High, aim)
	}
	return w.Flush()
}

func (rep *report) printCopies(w io.Writer) {
	if len(rep.Copies) == 0 {
		return
	}
	fmt.Fprint(w, "all volumes of a node\tMB/s\tprocessor time, s/GiB\tcommand's memory, MiB\taim\t\n")
	for _, r := range rep.Copies {
		memory := "\t"
		if r.MemoryAim != 0 {
			memory = fmt.Sprintf("%.0f\t%.0f %s", r.Memory, r.MemoryAim, verdict(r.Memory <= r.MemoryAim))
		}
		fmt.Fprintf(w, "%s\t%.0f\t%.2f\t%s\t\n", r.Series, r.MBPerSecond, r.CPU, memory)
	}
	fmt.Fprint(w, "\t\t\t\t\t\t\n")
}

func verdict(reached bool) string {
	if reached {
		return "reached"
	}
	return "missed"
}
