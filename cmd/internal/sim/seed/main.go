// Command seed runs one seed of the simulation and prints its result as JSON. Command simulate builds it
// with the patched runtime and starts it with the environment that it needs.
//
// The two settings below make keys and TLS handshakes take all their randomness from the seeded rand.Reader.
//
//go:debug cryptocustomrand=1
//go:debug tlsmlkem=0
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/pprof"

	"sluice/cmd/internal/sim"
	"sluice/cmd/internal/sim/report"
)

func main() {
	var scenario report.Scenario
	scenario.Flags(flag.CommandLine)
	seed := flag.Uint64("seed", 1, "the seed")
	logs := flag.Bool("log", false, "write the logs of all machines to standard error")
	profile := flag.String("cpuprofile", "", "write a CPU profile to this file; the run is then not repeatable")
	flag.Parse()
	runtime.MemProfileRate = 0
	out := io.Discard
	if *logs {
		out = os.Stderr
	}
	if *profile != "" {
		f, err := os.Create(*profile)
		exitOn(err)
		exitOn(pprof.StartCPUProfile(f))
	}
	results, never := make(chan report.Result, 1), make(chan struct{})
	go func() {
		exitOn(sim.Run(*seed, scenario, out, func(r report.Result) {
			results <- r
			<-never // a channel from outside the simulation stops its clock
		}))
	}()
	result := <-results
	pprof.StopCPUProfile()
	exitOn(json.NewEncoder(os.Stdout).Encode(result))
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(report.ExitUsage)
	}
}
