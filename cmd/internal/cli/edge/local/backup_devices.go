package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/gateway"
	"sluice/core/objstore"
	"sluice/core/vfs"
	"sluice/edge/backup"
)

const (
	// locationFile in the data directory records where the gateway was last backed up.
	locationFile = "backup.location"
	// devicesTimeout limits the transfer of the device database, so that a dead link does not block a command.
	devicesTimeout = 30 * time.Second
)

type backupLocation struct {
	Location string `json:"location"`
	// Identity is that of the gateway, so that a clone or a trial restore does not write to the original's backups.
	Identity string `json:"identity"`
}

// locationOwner distinguishes a data directory from its copies. Unlike fleet.Identity, it is the same for all users.
func locationOwner(dir string) string {
	host, _ := os.Hostname() // without it, the inode decides
	if info, err := os.Stat(filepath.Join(dir, "buffer")); err == nil {
		if s, ok := info.Sys().(*syscall.Stat_t); ok {
			return fmt.Sprint(host, "/", s.Ino)
		}
	}
	return host
}

func rememberLocation(dir, location, identity string) (err error) {
	if !strings.Contains(location, "://") {
		if location, err = filepath.Abs(location); err != nil {
			return err
		}
	}
	text, err := json.Marshal(backupLocation{location, identity})
	if err != nil {
		return err
	}
	file := filepath.Join(dir, locationFile)
	if err := vfs.WriteFile(vfs.OS, file, append(text, '\n')); err != nil {
		return err
	}
	return backup.InheritOwner(file)
}

// backUp copies the changed device database to the gateway's backup location, if it has one. The change itself has
// succeeded, so a failure is a warning.
func (d *deviceFlags) backUp(c *cobra.Command, config gateway.Config) {
	if d.fleet {
		return
	}
	if err := saveDevices(c.Context(), config.DataDir); err != nil {
		fmt.Fprintf(c.ErrOrStderr(), "warning: this change is not in the gateway's backup, so a restore would undo it; "+
			"back up the gateway now (%v)\n", err)
	}
}

func saveDevices(ctx context.Context, dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, locationFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var last backupLocation
	if json.Unmarshal(text, &last) != nil || last.Identity != locationOwner(dir) {
		return errors.New("the data directory was restored or copied since the last backup, " +
			"so its saved backup location may belong to another gateway")
	}
	store, err := objstore.Open(vfs.OS, last.Location, os.Getenv)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, devicesTimeout)
	defer cancel()
	if err := backup.SaveDevices(ctx, store, dir); err != nil || !filepath.IsAbs(last.Location) {
		return err
	}
	return backup.InheritOwner(filepath.Join(last.Location, backup.DevicesDir))
}

// syncFleetDevices applies what has changed in the fleet's topic to a restored data directory, before any device can
// connect. The gateway repeats this when it starts, so a failure is a warning.
func syncFleetDevices(c *cobra.Command, config gateway.Config, dir string) {
	ctx, cancel := context.WithTimeout(c.Context(), devicesTimeout)
	defer cancel()
	config.DataDir = dir
	if err := gateway.SyncDevices(ctx, config); err != nil {
		fmt.Fprintf(c.ErrOrStderr(), "warning: cannot read the shared device list from the topic %s: %v. Until the "+
			"gateway reads that list, devices revoked since the backup can still connect\n",
			config.Devices.Topic, err)
	}
}
