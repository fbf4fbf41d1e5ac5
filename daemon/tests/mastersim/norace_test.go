package mastersim

// usual is how many seeds TestSeeds runs by default.
const usual = 40
