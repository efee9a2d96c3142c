package profile

import (
	"path/filepath"
	"testing"

	"sluice/cmd/internal/cli/clitest"
)

func run(t *testing.T, line string, code int) string {
	t.Helper()
	return clitest.Run(t, Command(), line, code)
}

// addPlant gives the test its own profiles, of which plant is the only one.
func addPlant(t *testing.T) {
	t.Helper()
	t.Setenv("SLUICE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	t.Setenv("SLUICE_PROFILE", "")
	run(t, "add plant -b old:9092", 0)
}

func TestImportIsAllOrNothing(t *testing.T) {
	addPlant(t)
	file := clitest.File(t, "site.yaml", `current: west
profiles:
  west: {bootstrap: ["west:9092"]}
  plant: {bootstrap: ["new:9092"]}
  east: {bootstrap: ["east:9092"]}
`)
	clitest.Contains(t, run(t, "import "+file, 1), "--replace")
	clitest.Rows(t, run(t, "list", 0), "* plant old:9092")
	run(t, "import --replace "+file, 0)
	clitest.Rows(t, run(t, "list", 0), "east east:9092", "plant new:9092", "* west west:9092")
}

func TestMistakeKeepsTheCurrentProfile(t *testing.T) {
	addPlant(t)
	for _, line := range []string{"use plnt", "remove plnt", "import " + clitest.File(t, "a.yaml", "profiles: {}")} {
		run(t, line, 1)
		clitest.Rows(t, run(t, "list", 0), "* plant")
	}
}

func TestRemovingTheCurrentProfileSelectsNoOther(t *testing.T) {
	addPlant(t)
	run(t, "add trial -b trial:9092", 0)
	run(t, "remove trial", 0)
	clitest.Contains(t, run(t, "show", 1), "no profile is selected")
	clitest.Contains(t, run(t, "show plant", 0), "--bootstrap=old:9092")
}

func TestAddedPathsWorkInAnyDirectory(t *testing.T) {
	addPlant(t)
	dir := t.TempDir()
	t.Chdir(dir)
	run(t, "add secure -b core:9094 --tls-ca ca.pem", 0)
	t.Chdir(t.TempDir())
	clitest.Contains(t, run(t, "show", 0), "--tls-ca="+filepath.Join(dir, "ca.pem"))
}
