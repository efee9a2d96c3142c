package local

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
	"sluice/edge/device"
)

func deviceImport(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "import FILE",
		Short: "Import the users of a Mosquitto password file",
		Long: "Import the users of a Mosquitto password file as devices. The devices keep their passwords.\n" +
			"Unless you pass --replace, the import skips names that are already " +
			"in the gateway's device list or users file.\n" +
			"The import always skips devices whose credentials were revoked.\n" +
			"If any line of the password file is invalid, nothing is imported.",
		Example: "  sluice-edge device import /etc/mosquitto/passwd --publish 'plant/${user}/#'",
	}
	d := newDeviceFlags(c, usage)
	d.withFleet(c)
	var permissions permissionFlags
	permissions.flags(c)
	replace := c.Flags().Bool("replace", false, "replace the passwords of existing devices and users")
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) != 1 {
			return usage(c, errors.New("expected one password file"))
		}
		config, store, err := d.store(c)
		if err != nil {
			return err
		}
		inUsersFile, err := usersOf(config)
		if err != nil {
			return err
		}
		names, hashes, err := readImport(c, args[0], store, inUsersFile, *replace)
		if err != nil {
			return err
		}
		permissions.warn(c)
		unrestricted := 0
		defaults := config.Devices.Rights
		err = store.Add(names, config.Devices.CertificateLifetime, func(one *device.Device, _ device.Issue) error {
			err := permissions.change(c, one, defaults)
			one.Password = hashes[one.Name]
			if len(one.Publish)+len(one.Subscribe)+len(defaults.Publish)+len(defaults.Subscribe) == 0 {
				unrestricted++
			}
			return err
		})
		if err != nil {
			return err
		}
		if unrestricted > 0 {
			fmt.Fprintf(c.ErrOrStderr(), "warning: %d devices may use all topics; restrict them with --publish and "+
				"--subscribe, or with the settings devices.publish and devices.subscribe\n", unrestricted)
		}
		defer d.backUp(c, config)
		return d.changed(c, "imported", names)
	}
	return c
}

// readImport returns the users of a password file that are to be imported, and their hashes.
func readImport(
	c *cobra.Command, file string, store deviceStore, inUsersFile func(string) bool, replace bool,
) ([]string, map[string]string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, nil, fmt.Errorf("read the password file: %w", err)
	}
	users, err := device.ParseMosquittoPasswords(text)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w; nothing was imported", file, err)
	}
	revoked, err := revokedByName(store)
	if err != nil {
		return nil, nil, err
	}
	names, hashes := []string{}, map[string]string{}
	for _, u := range users {
		var why string
		switch isRevoked, exists := revoked[u.Name]; {
		case isRevoked:
			why = "is revoked"
		case exists && !replace:
			why = "is already a device; use --replace to replace its password"
		case inUsersFile(u.Name) && !replace:
			why = "is in the users file; use --replace to add a device that takes precedence over that user"
		default:
			names, hashes[u.Name] = append(names, u.Name), u.Password
			continue
		}
		fmt.Fprintf(c.ErrOrStderr(), "warning: skipped %s, which %s\n", fleet.Plain(u.Name), why)
	}
	return names, hashes, nil
}
