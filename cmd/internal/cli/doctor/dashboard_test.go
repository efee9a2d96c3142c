package doctor

import (
	"os"
	"path/filepath"
	"testing"

	"sluice/cmd/internal/doctor"
)

func TestDoctorWarnsOfAccessWithoutARole(t *testing.T) {
	for settings, want := range map[string]doctor.State{
		`{login: {core: ["a:9094"]}}`:                                         doctor.Warning,
		`{login: {core: ["a:9094"], administrators: [ana]}}`:                  doctor.Warning,
		`{login: {core: ["a:9094"], administrators: [ana], rolesOnly: true}}`: doctor.OK,
		`{listen: "127.0.0.1:8090"}`:                                          doctor.OK,
		`{listen: ":8090"}`:                                                   doctor.Warning,
	} {
		file := filepath.Join(t.TempDir(), "bridge.yaml")
		if err := os.WriteFile(file, []byte("dashboard: "+settings), 0o600); err != nil {
			t.Fatal(err)
		}
		checks, err := dashboardChecks(file)
		if err != nil {
			t.Fatal(err)
		}
		if found := checks[0].Look(t.Context()); found[0].State != want {
			t.Errorf("%s: got %+v, want %s", settings, found, want)
		}
	}
}
