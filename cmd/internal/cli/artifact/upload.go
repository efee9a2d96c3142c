package artifact

import (
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/fleet"
	"sluice/bridge/topics"
	"sluice/cmd/internal/cli"
	"sluice/core/artifact"
	"sluice/core/systopic"
)

func uploadCommand() *cobra.Command {
	var o cli.Connection
	c := &cobra.Command{
		Use: "upload NAME@VERSION FILE", Short: "Sign a file and store it in the cluster",
		Args: cli.Args(cobra.ExactArgs(2)),
		Long: "Sign a firmware image or a gateway program, and store it in the cluster.\n" +
			"VERSION must be what the device or the program reports once it runs the file.\n" +
			"Uploading the same file again only replaces its signature.",
		Example: "  sluice artifact upload tasmota@14.1.0 tasmota.bin.gz --sign firmware.key\n" +
			"  sluice artifact upload sluice-edge-arm64@0.2.0 sluice-edge --program --sign program.key",
	}
	o.AddFlags(c)
	keyFile := c.Flags().String("sign", "", "file with the private key from 'sluice artifact key' (required)")
	program := c.Flags().Bool("program", false, "the file is the program sluice-edge, and not firmware")
	hardware := c.Flags().String("hardware", "", "model that the firmware is for, as a note in the list of artifacts")
	replaces := c.Flags().String("replaces", "", "let gateways that run this later version return to the program")
	c.RunE = func(c *cobra.Command, args []string) error {
		m := artifact.Manifest{Kind: artifact.Firmware, Hardware: *hardware, File: filepath.Base(args[1])}
		m.Replaces = *replaces
		switch m.Name, m.Version, _ = strings.Cut(args[0], "@"); {
		case m.Version == "":
			return cli.Usagef(c, "invalid artifact %q: use NAME@VERSION, such as tasmota@14.1.0", args[0])
		case *keyFile == "":
			return cli.Usagef(c, "--sign is required: create a key with `sluice artifact key FILE`")
		case !*program && *replaces != "":
			return cli.Usagef(c, "--replaces requires --program: devices accept earlier firmware without it")
		case *program && *hardware != "":
			return cli.Usagef(c, "--hardware cannot be used with --program: the architecture is read from the file")
		}
		f, err := os.Open(args[1])
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		if err := describe(&m, f, *program); err != nil {
			return fmt.Errorf("read %s: %w", args[1], err)
		}
		if err := m.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		text, err := os.ReadFile(*keyFile)
		if err != nil {
			return err
		}
		key, err := fleet.ParsePrivate(text)
		if err != nil {
			return fmt.Errorf("read %s: %w", *keyFile, err)
		}
		return o.WithClient(c, func(ctx context.Context, kafka *kgo.Client) error {
			for _, topic := range []string{systopic.Artifacts, systopic.ArtifactChunks} {
				if err := topics.Ensure(ctx, kadm.NewClient(kafka), topic); err != nil {
					return err
				}
			}
			// A large file takes longer than --timeout.
			if m, err = artifact.Upload(c.Context(), kafka, m.Signed(key), io.NewSectionReader(f, 0, m.Size)); err != nil {
				return err
			}
			return printArtifacts(c, m, m)
		})
	}
	return c
}

// describe completes a manifest from the file.
func describe(m *artifact.Manifest, f *os.File, program bool) (err error) {
	sum := sha256.New()
	if m.Size, err = io.Copy(sum, f); err != nil {
		return err
	}
	if m.SHA256 = hex.EncodeToString(sum.Sum(nil)); !program {
		return nil
	}
	info, err := buildinfo.Read(f)
	if err != nil || !strings.HasSuffix(info.Path, "/cmd/sluice-edge") {
		return errors.New("the file is not the program sluice-edge: extract that from the release's archive or package")
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	m.Kind, m.Hardware = artifact.Program, settings["GOOS"]+"/"+settings["GOARCH"]
	return nil
}
