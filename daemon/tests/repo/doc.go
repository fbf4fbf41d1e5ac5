// Package repo tests the repository as a whole: the imports between its packages, its pages,
// the targets of its Makefile, and the alerts that it ships.
package repo
