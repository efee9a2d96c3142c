package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// revision is the commit that the image is made of.
type revision struct {
	repository string // its directory
	version    string
	commit     string
	time       time.Time
}

func readRevision(repository string) (revision, error) {
	r := revision{repository: repository}
	script := exec.Command("bash", filepath.Join(repository, "deploy", "package", "version.sh"))
	script.Stderr = os.Stderr
	out, err := script.Output()
	if err != nil {
		return r, fmt.Errorf("read the version: %w", err)
	}
	r.version = strings.TrimSpace(string(out))
	if r.commit, err = git(repository, "rev-parse", "HEAD"); err != nil {
		return r, err
	}
	text, err := git(repository, "log", "-1", "--format=%ct")
	if err != nil {
		return r, err
	}
	seconds, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return r, fmt.Errorf("read the commit's time: %w", err)
	}
	r.time = time.Unix(seconds, 0).UTC()
	return r, nil
}

// tag is the version without the characters that image tags cannot have.
func (r revision) tag() string { return strings.NewReplacer("~", "-", "+", "_").Replace(r.version) }

func git(repository string, args ...string) (string, error) {
	out, err := exec.Command("git", append([]string{"-C", repository}, args...)...).Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}
