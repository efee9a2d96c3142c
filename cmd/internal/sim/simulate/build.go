package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"sluice/cmd/internal/sim/overlay"
)

// toolchain describes the go command and the module.
type toolchain struct{ version, goroot, module string }

func findToolchain(ctx context.Context) (toolchain, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOVERSION", "GOROOT", "GOMOD").Output()
	if err != nil {
		return toolchain{}, fmt.Errorf("run go env: %w", err)
	}
	lines := strings.Split(string(out), "\n")
	return toolchain{version: lines[0], goroot: lines[1], module: filepath.Dir(lines[2])}, nil
}

// build compiles the simulator with the patches, and returns the path of the binary. That is program unless it is "".
func build(ctx context.Context, dir, program string, patches []string) (string, error) {
	t, err := findToolchain(ctx)
	if err != nil {
		return "", err
	}
	if t.goroot, err = t.patchableRoot(ctx); err != nil {
		return "", err
	}
	o := overlay.New(t.goroot, t.module)
	if err := o.Apply(overlay.Runtime); err != nil {
		return "", t.mismatch(err)
	}
	for _, name := range patches {
		patch, err := os.ReadFile(name)
		if err == nil {
			err = o.Apply(string(patch))
		}
		if err != nil {
			return "", fmt.Errorf("apply %s: %w", name, err)
		}
	}
	file, err := o.Write(dir)
	if err != nil {
		return "", fmt.Errorf("write the overlay: %w", err)
	}
	if program, err = filepath.Abs(cmp.Or(program, filepath.Join(dir, "seed"))); err != nil {
		return "", err
	}
	goBuild := func(args ...string) error {
		cmd := exec.CommandContext(ctx, "go", append([]string{"build", "-trimpath", "-overlay", file}, args...)...)
		cmd.Dir, cmd.Env, cmd.Stderr = t.module, append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
		return cmd.Run()
	}
	if err := goBuild("runtime", "sync", "time", "reflect", "unique", "hash/maphash"); err != nil {
		return "", t.mismatch(err)
	}
	// Nodes exchange their version, so with the commit in it, a change to the manual would give the seeds other runs.
	err = goBuild("-tags", "simulation", "-buildvcs=false", "-ldflags=-w", "-o", program, "./cmd/internal/sim/seed")
	if err != nil {
		return "", fmt.Errorf("build the simulator: %w", err)
	}
	return program, nil
}

// patchableRoot returns GOROOT, or an error if the go command would refuse to overlay its files.
func (t toolchain) patchableRoot(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOMODCACHE").Output()
	if err == nil && strings.HasPrefix(t.goroot, strings.TrimSpace(string(out))+string(filepath.Separator)) {
		err = fmt.Errorf("the toolchain %s is in the Go module cache, where the simulator cannot patch its runtime: "+
			"install this version of Go, and put it first in PATH", t.version)
	}
	return t.goroot, err
}

func (t toolchain) mismatch(err error) error {
	return fmt.Errorf("the Go runtime patch does not apply to %s: use Go 1.26, or adapt "+
		"cmd/internal/sim/overlay/runtime.patch (only the simulator needs it): %w", t.version, err)
}
