package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"syscall"
	"time"

	"sluice/bridge/uplink/delivered"
	"sluice/cmd/internal/gateway"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/proc"
	"sluice/core/objstore"
	"sluice/core/vfs"
	"sluice/edge"
	"sluice/edge/backup"
	"sluice/edge/device"
)

const locationHelp = objstore.LocationHelp + "\nEach gateway needs its own backup location."

func backupCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "backup LOCATION",
		Short: "Back up the gateway's data directory to a directory or S3",
		Args:  oneLocation(usage),
		Long: "Back up a gateway's unsent readings, MQTT sessions, retained messages and registered devices.\n" +
			"You can back up a gateway while it is running. The backup omits private keys.\n\n" +
			locationHelp,
		Example: "  sluice-edge backup -c edge.yaml s3://backups/pump-7 --keep 7",
	}
	load := toolSettings(c, "data").load
	keep := c.Flags().Int("keep", 0, "number of backups to keep; older ones are deleted (default all)")
	includeKeys := c.Flags().Bool("include-keys", false,
		"also copy the private keys in the data directory: those of the gateway, its device CA and its OPC UA client")
	c.RunE = func(c *cobra.Command, args []string) error {
		config, store, err := openStore(c, usage, load, args[0])
		if err != nil {
			return err
		}
		if *keep < 0 {
			return usage(c, fmt.Errorf("--keep %d: must not be negative", *keep))
		}
		if _, err := proc.RaiseFileLimit(); err != nil {
			return err
		}
		s, written, err := backup.Save(c.Context(), backup.SaveOptions{FS: vfs.OS, Dir: config.DataDir,
			Gateway: config.EffectiveName(), Store: store, Keep: *keep, IncludeKeys: *includeKeys})
		if err != nil {
			return withHint(err)
		}
		if err := rememberLocation(config.DataDir, args[0], locationOwner(config.DataDir)); err != nil {
			fmt.Fprintln(c.ErrOrStderr(), "warning: the backup succeeded, but changes to the device list will not be "+
				"added to it automatically, because the backup location could not be saved:", err)
		}
		for _, name := range outsideIdentity(s.OmittedKeys) {
			c.PrintErrf("note: the backup omits the private key in %s; --include-keys copies it\n", name)
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s: %d files (%s); %s written\n", s.Time.Format(time.RFC3339),
			len(s.Files), fleet.Bytes(s.Bytes()), fleet.Bytes(written))
		return err
	}
	return c
}

func restoreCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "restore LOCATION",
		Short: "Restore a gateway's backup into an empty data directory",
		Args:  oneLocation(usage),
		Long: "Restore a gateway backup into an empty data directory.\n" +
			"To avoid duplicates, the restore skips records that the cluster already has.\n" +
			"To check for duplicates, the restore needs Read permission on the destination topics.\n" +
			"When the restored gateway starts, it sends the remaining buffered records to the cluster.\n" +
			"Stop the old gateway before you restore its backup, " +
			"or both gateways will send the same records.\n\n" + locationHelp,
		Example: "  sluice-edge restore -c edge.yaml s3://backups/pump-7",
	}
	settings := newSettings(c)
	settings.showOnly("data", "core")
	load := settings.load
	at := c.Flags().String("at", "",
		"use the latest backup at or before this time, such as 2026-01-31T12:00:00Z (default the latest)")
	withoutCore := c.Flags().Bool("without-core", false,
		"restore without contacting the cluster; the restored gateway may then resend records "+
			"that the cluster already has")
	oldDevices := c.Flags().Bool("old-devices", false,
		"restore the device list as it was in the selected backup, instead of the latest saved list; "+
			"devices revoked after that backup can connect again")
	c.RunE = func(c *cobra.Command, args []string) error {
		config, store, err := openStore(c, usage, load, args[0])
		if err != nil {
			return err
		}
		var when time.Time
		if *at != "" {
			if when, err = time.Parse(time.RFC3339, *at); err != nil {
				return usage(c, fmt.Errorf("invalid --at %q: use a time such as 2026-01-31T12:00:00Z", *at))
			}
			when = when.Add(time.Second - time.Millisecond) // include the whole second
		}
		s, err := backup.At(c.Context(), store, when)
		if err != nil {
			return withHint(err)
		}
		askCore := !*withoutCore && len(config.Uplink.Core) > 0
		var out delivered.Result
		devicesAt := s.Time
		err = s.Restore(c.Context(), store, vfs.OS, config.DataDir, func(staging string) (err error) {
			if !*oldDevices {
				if devicesAt, err = s.RestoreLatestDevices(c.Context(), store, vfs.OS, staging); err != nil {
					return fmt.Errorf("cannot restore the latest device list: %w "+
						"(pass --old-devices to use the list in the selected backup)", err)
				}
			}
			if askCore {
				if out, err = removeDelivered(c.Context(), staging, config); err != nil {
					return err
				}
				if config.Devices.Topic != "" {
					syncFleetDevices(c, config, staging)
				}
			}
			return rememberLocation(staging, args[0], "")
		})
		if err != nil {
			return withHint(err)
		}
		fmt.Fprintf(c.OutOrStdout(), "restored directory %s from the backup of gateway %s made at %s\n", config.DataDir,
			fleet.Plain(s.Gateway), s.Time.Format(time.RFC3339))
		if askCore {
			fmt.Fprintf(c.OutOrStdout(), "%d records remain to be sent; %d were already delivered\n", out.Unsent,
				out.Delivered)
		}
		fmt.Fprintf(c.ErrOrStderr(), "note: the restored device list was saved at %s; if you revoked devices "+
			"after that time, revoke them again before you start the gateway\n", devicesAt.Format(time.RFC3339))
		for _, name := range outsideIdentity(s.OmittedKeys) {
			c.PrintErrf("note: the backup omits the private key in %s: %s\n", fleet.Plain(name), lostKeyRemedy(name))
		}
		return nil
	}
	return c
}

// outsideIdentity returns the files that joining does not replace.
func outsideIdentity(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return path.Dir(name) == edge.IdentityDir })
}

func lostKeyRemedy(file string) string {
	switch file {
	case device.StoreFile:
		return "devices keep their certificates, and a new CA signs the next ones. If other gateways trust this " +
			"one's devices, give them the output of `sluice-edge device authority` again"
	case "opcua-client.pem":
		return "the gateway creates a new client certificate, which each OPC UA server must trust"
	}
	return "put that file back before you start the gateway"
}

func removeDelivered(ctx context.Context, dir string, config gateway.Config) (delivered.Result, error) {
	client, err := config.Uplink.Client()
	if err != nil {
		return delivered.Result{}, fmt.Errorf("%w: %w", delivered.ErrQuery, err)
	}
	defer client.Close()
	return delivered.Remove(ctx, vfs.OS, dir, config.Buffer.SegmentBytes, client)
}

func oneLocation(usage Usage) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) != 1 {
			return usage(c, errors.New("expected one location: a directory, or s3://BUCKET/PREFIX"))
		}
		return nil
	}
}

func openStore(c *cobra.Command, usage Usage, load func() (gateway.Config, error), location string) (gateway.Config,
	*objstore.Store, error) {
	config, err := load()
	if err != nil {
		return config, nil, err
	}
	if config.Replicated {
		return config, nil, errors.New("a replicated gateway keeps its data in the cluster, and has no backups of its " +
			"own: to replace a server, start another one with the same configuration")
	}
	store, err := objstore.Open(vfs.OS, location, os.Getenv)
	if err != nil {
		return config, nil, usage(c, err)
	}
	return config, store, nil
}

// withHint appends the fix to an error.
func withHint(err error) error {
	switch {
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%w: free some disk space (--keep deletes old backups) and run the command again", err)
	case errors.Is(err, backup.ErrNotEmpty):
		return fmt.Errorf("%w: let the gateway forward its own messages (see `sluice-edge status`), stop it, "+
			"and move everything except %q out of that directory", err, edge.IdentityDir)
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf("%w: stop the gateway that uses the data directory", err)
	case errors.Is(err, delivered.ErrQuery) && errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%w: on a new host, run `sluice-edge join` first or put that file back, "+
			"and repeat the restore", err)
	case errors.Is(err, delivered.ErrQuery) && errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("%w: pass the credentials of a user who may read the gateway's topics, such as an "+
			"administrator's --core-tls-cert and --core-tls-key, or use --without-core and accept duplicates", err)
	case errors.Is(err, delivered.ErrQuery):
		return fmt.Errorf("%w: use --without-core to restore anyway, with possible duplicates", err)
	case objstore.Hint(err) != "":
		return fmt.Errorf("%w: %s", err, objstore.Hint(err))
	}
	return err
}
