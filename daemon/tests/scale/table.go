//go:build e2e

package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// row is one figure, for each size of the cluster.
type row struct {
	name, unit string
	aim        float64 // the figure should be lower; 0 for no aim
	values     []float64
}

// table has the results.
type table struct {
	sizes []int
	rows  []*row
}

// recorder notes one figure of one cluster.
type recorder func(name, unit string, value, aim float64)

// column returns the recorder for sizes[i].
func (t *table) column(i int) recorder {
	return func(name, unit string, value, aim float64) {
		at := slices.IndexFunc(t.rows, func(r *row) bool { return r.name == name && r.unit == unit })
		if at < 0 {
			at, t.rows = len(t.rows), append(t.rows, &row{name: name, unit: unit, aim: aim})
		}
		t.rows[at].values = append(t.rows[at].values[:i], value)
	}
}

// print writes the table as Markdown. Growth is the last figure of a row divided by the first.
func (t *table) print(out io.Writer) {
	volumesGrowth := float64(t.sizes[len(t.sizes)-1]) / float64(t.sizes[0])
	fmt.Fprint(out, "| what | unit |")
	for _, size := range t.sizes {
		fmt.Fprintf(out, " %d volumes |", size)
	}
	fmt.Fprintf(out, " aim | growth (aim: %.3g) |\n|%s\n", volumesGrowth, strings.Repeat("---|", len(t.sizes)+4))
	for _, r := range t.rows {
		cells := make([]string, len(t.sizes)+2)
		for i, v := range r.values {
			cells[i] = figure(v)
		}
		last := r.values[len(r.values)-1]
		if r.aim > 0 {
			cells[len(t.sizes)] = fmt.Sprintf("%g%s", r.aim, missedIf(last > r.aim))
		}
		if len(r.values) > 1 && len(r.values) == len(t.sizes) {
			growth := last / r.values[0]
			cells[len(t.sizes)+1] = fmt.Sprintf("%.1f%s", growth, missedIf(growth > volumesGrowth*growthTolerance))
		}
		fmt.Fprintf(out, "| %s | %s | %s |\n", r.name, r.unit, strings.Join(cells, " | "))
	}
}

// growthTolerance allows for longer ids, and for noise.
const growthTolerance = 1.1

func figure(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}

func missedIf(missed bool) string {
	if missed {
		return " MISSED"
	}
	return ""
}
