package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/hint"
	"sluice/core/replica"
	"sluice/core/wait"
)

func verifyCommand() *cobra.Command {
	var client cli.HTTPClient
	var request replica.TierVerification
	var stalled time.Duration
	c := &cobra.Command{
		Use: "verify [TOPIC...]", Short: "Verify tiered storage, upload again what it has lost, and list the gaps",
		Long: "Compare the store of tiered storage with what the cluster has committed: each object's presence and " +
			"size.\nSegments that are still on disk are uploaded again. Other gaps are listed, and the exit code is " +
			"then 1.\nThe nodes also do this in the background, and `sluice doctor` shows what they have found.",
		Example: "  sluice cluster verify\n  sluice cluster verify readings --checksums",
	}
	client.AddFlags(c)
	c.Flags().BoolVar(&request.Checksums, "checksums", false,
		"also download all objects and verify their checksums; the nodes continue if you interrupt the command")
	c.Flags().BoolVar(&request.Acknowledge, "acknowledge", false,
		"stop reporting the gaps and stranded records that are found, and let segments leave the disks again; "+
			"this deletes nothing from the store")
	c.Flags().DurationVar(&stalled, "wait", 2*time.Minute, "how long to wait for partitions that make no progress")
	c.RunE = func(c *cobra.Command, topics []string) error {
		request.ID, request.Topics = rand.Uint32()|1, topics
		found, err := awaitVerification(c, &client, request, stalled)
		if err != nil {
			return fmt.Errorf("verify tiered storage: %w", err)
		}
		err = cli.Print(c, found, func(table *cli.Table) { printVerification(table, found, request.Checksums) })
		return cmp.Or(err, verificationError(found))
	}
	return c
}

// awaitVerification repeats a request until it is served, or nothing has changed for some time.
func awaitVerification(c *cobra.Command, client *cli.HTTPClient, request replica.TierVerification,
	stalled time.Duration) (*replica.TierScrub, error) {
	var last string
	var changed time.Time
	for {
		found := new(replica.TierScrub)
		if err := client.Call(c, http.MethodPost, "/cluster/verify", request, found); err != nil {
			return nil, err
		}
		text := fmt.Sprintf("%d of %d partitions verified, %d segments uploaded again", found.Verified,
			found.Verified+found.Pending, found.HealedSegments)
		if request.Checksums {
			text += fmt.Sprintf(", %d offsets left to read", found.UnreadOffsets)
		}
		if found.Pending == 0 || text == last && time.Since(changed) >= stalled {
			return found, nil
		}
		if text != last {
			c.PrintErrln(text)
			last, changed = text, time.Now()
		}
		if !wait.Sleep(c.Context(), cli.PollInterval) {
			return nil, errors.New("interrupted")
		}
	}
}

func printVerification(table *cli.Table, found *replica.TierScrub, checksums bool) {
	compared := "presence and size"
	if checksums {
		compared = "checksums"
	}
	table.Linef("verified %d tiered partitions (%s); %d segments were uploaded again", found.Verified, compared,
		found.HealedSegments)
	if len(found.Findings) == 0 {
		return
	}
	table.Row("STATE", "TOPIC", "PARTITION", "RECORDS", "DETAIL")
	for _, f := range found.Findings {
		detail := f.Cause
		if f.Kind == replica.TierStranded {
			detail = "restore with --at " + f.At.UTC().Format(time.RFC3339)
		}
		table.Values(f.Kind, f.Topic, f.Partition, f.Gap.String(), detail)
	}
	if found.Omitted > 0 {
		table.Linef("%d more are not listed: verify one topic at a time", found.Omitted)
	}
}

func verificationError(found *replica.TierScrub) error {
	onDisk := slices.ContainsFunc(found.Findings, func(f replica.TierFinding) bool {
		return f.Kind == replica.TierOnDisk
	})
	switch {
	case found.Pending > 0:
		cause := cmp.Or(found.Problem, "they have no leader, or their leader has no store or runs an earlier release")
		return hint.With(fmt.Errorf("%d partitions were not verified: %s", found.Pending, cause), "run `sluice doctor`")
	case found.MissingOffsets > 0:
		return hint.With(
			fmt.Errorf("%d offsets are missing from tiered storage, and are on no disk", found.MissingOffsets),
			"put the objects back from a copy or an earlier version of the store, and repeat the command. "+
				"If they are lost, repeat it with --acknowledge")
	case onDisk:
		return hint.With(errors.New("tiered storage has lost segments that are still on disk, and uploads are off"),
			"set remote.log.copy.disable=false to upload them again")
	}
	return nil
}
