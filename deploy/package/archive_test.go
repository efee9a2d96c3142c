package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// archiveFixture runs archive.sh in a tree with empty programs and no Git history, and lists the archive.
const archiveFixture = `
mkdir -p bin/pages/{sluice,sluice-edge} tools docs/start
touch LICENSE CHANGELOG.md README{,.fr}.md docs/start/install.md bin/{sluice,sluice-edge,firmware-sim,loadtest}
printf '#!/bin/sh\necho 0\n' | tee tools/git >deploy/package/licences.sh
chmod +x tools/git
PATH=$PWD/tools:$PATH deploy/package/archive.sh bin sluice.tar.gz
tar -tvf sluice.tar.gz`

func TestArchiveHasAllUnitsAndConfigurationFiles(t *testing.T) {
	cmd := exec.Command("bash", "-ec", archiveFixture)
	cmd.Dir = t.TempDir()
	if err := os.CopyFS(filepath.Join(cmd.Dir, "deploy", "package"), os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	listing, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, listing)
	}
	if !regexp.MustCompile("-rw-r--r-- .* sluice/share/doc/sluice/docs/start/install.md").Match(listing) {
		t.Errorf("the archive lacks the manual:\n%s", listing)
	}
	files, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	prefixes := map[string]string{
		".service": "-rw-r--r-- .* sluice/lib/systemd/system/",
		".timer":   "-rw-r--r-- .* sluice/lib/systemd/system/",
		".yaml":    "-rw-r--r-- .* sluice/etc/sluice/",
		".env":     "-rw------- .* sluice/etc/sluice/",
	}
	for _, file := range files {
		prefix, packed := prefixes[filepath.Ext(file.Name())]
		if packed && file.Name() != "nfpm.yaml" && !regexp.MustCompile(prefix+file.Name()).Match(listing) {
			t.Errorf("the archive has no entry that matches %q", prefix+file.Name())
		}
	}
}

func TestPackagedManualHasNoBrokenLink(t *testing.T) {
	dir, links := t.TempDir(), 0
	if out, err := exec.Command("./manual.sh", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	link := regexp.MustCompile(`\]\(([^)#:]+)[#)]`)
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
		pages, _ := filepath.Glob(filepath.Join(dir, pattern)) // the patterns are valid
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range link.FindAllSubmatch(text, -1) {
				links++
				if _, err := os.Stat(filepath.Join(filepath.Dir(page), string(m[1]))); err != nil {
					t.Errorf("%s: %v", filepath.Base(page), err)
				}
			}
		}
	}
	if links < 500 {
		t.Errorf("only %d links were found", links)
	}
}
