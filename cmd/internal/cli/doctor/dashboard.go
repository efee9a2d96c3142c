package doctor

import (
	"context"
	"path/filepath"

	"sluice/cmd/internal/bridge"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/doctor"
	"sluice/core/origin"
)

// dashboardChecks checks who has access to the dashboard that a bridge's file configures.
func dashboardChecks(file string) ([]doctor.Check, error) {
	config := bridge.Default()
	if err := conf.Load(file, &config); err != nil {
		return nil, cli.ConfigHint(err)
	}
	login := config.Dashboard.Login
	hasPasswords := len(login.Core) > 0 || login.Users != ""
	found := doctor.Finding{State: doctor.OK, Text: "every user of the dashboard needs a role"}
	switch {
	case hasPasswords && !login.RolesOnly:
		found = doctor.Finding{
			State: doctor.Warning, Text: "a user who has a password but no role can view all devices on the dashboard",
			Advice: "Grant each user a role, and then set dashboard.login.administrators and " +
				"dashboard.login.rolesOnly: true in " + file + ".",
		}
	case hasPasswords || login.OIDC.Issuer != "":
	case origin.IsLoopback(config.Dashboard.Listen):
		found.Text = "the dashboard has no login, and listens only on this machine"
	default:
		found = doctor.Finding{
			State: doctor.Warning, Text: "anyone who reaches " + config.Dashboard.Listen + " can view all devices",
			Advice: "Set dashboard.login in " + file + ".",
		}
	}
	look := func(context.Context) []doctor.Finding { return []doctor.Finding{found} }
	return []doctor.Check{{Name: "dashboard", Look: look}}, nil
}

// packagedDashboardChecks returns no check unless this machine has a bridge whose file the user can read.
func packagedDashboardChecks() []doctor.Check {
	checks, err := dashboardChecks(filepath.Join(cli.PackagedDir, "bridge.yaml"))
	if err != nil {
		return nil
	}
	return checks
}
