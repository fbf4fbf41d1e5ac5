package md5lanes

import (
	"math"

	"golang.org/x/sys/cpu"
)

// sines are the constants of MD5's 64 steps. The assembly reads them.
var sines [64]uint32

func init() {
	for i := range sines {
		sines[i] = uint32(math.Abs(math.Sin(float64(i+1))) * (1 << 32))
	}
}

// passes returns those that this processor can run, the fastest first.
func passes() (all []pass) {
	if cpu.X86.HasAVX512VL {
		all = append(all, passAVX512)
	}
	if cpu.X86.HasAVX2 {
		all = append(all, passAVX2)
	}
	return all
}

//go:noescape
func passAVX512(s *states, inputs *[laneCount]*byte, length int)

//go:noescape
func passAVX2(s *states, inputs *[laneCount]*byte, length int)
