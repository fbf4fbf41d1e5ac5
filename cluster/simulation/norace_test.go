//go:build !race

package simulation

// usual is how many seeds TestSeeds runs by default.
const usual = 40
