//go:build race

package mastersim

// usual is how many seeds TestSeeds runs by default. The race detector is slow, and sees the
// same code with each seed.
const usual = 8
