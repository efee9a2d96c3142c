package acl

import (
	"testing"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli/clitest"
)

func TestAddCombinesWhatApplies(t *testing.T) {
	for line, want := range map[string][]string{
		"alice Role:gateway --allow write --transactional-id billing-*": {
			"transactional-id billing-* Role:gateway allow write *", "transactional-id billing-* alice allow write *",
		},
		"User:bob --allow alter --deny read --cluster --group g": {
			"cluster bob allow alter *", "group g bob deny read *",
		},
		"* --deny describe-configs --topic * --from 10.0.0.7,10.0.0.8": {
			"topic * * deny describe-configs 10.0.0.7", "topic * * deny describe-configs 10.0.0.8",
		},
	} {
		kafka := clitest.ServeKafka(t)
		kafka.Run(t, Command(), "add --close "+line, 0)
		clitest.Rows(t, kafka.Run(t, Command(), "list", 0), want...)
	}
}

func TestRemoveMatchesAllFlags(t *testing.T) {
	kafka := clitest.ServeKafka(t)
	kafka.Run(t, Command(), "add alice bob --allow read --deny write --topic *,plant.*,plant.7 --close", 0)
	for flags, want := range map[string]string{
		"alice --allow read --topic *":                      "topic * alice allow read",
		"bob --deny write --topic plant.*":                  "topic plant.* bob deny write",
		"bob --allow read --deny= --topic plant.7 --group=": "topic plant.7 bob allow read",
	} {
		clitest.Rows(t, kafka.Run(t, Command(), "remove "+flags, 0), want)
	}
}

// An unset variable in a script gives an empty value.
func TestEmptyValueRemovesNothing(t *testing.T) {
	kafka := clitest.ServeKafka(t)
	kafka.Run(t, Command(), "add alice --allow read --topic t --close", 0)
	for _, flags := range []string{
		"--topic other,", "alice --topic=", "alice --group=", "alice --deny=", "alice --from=",
		"--topic t --from 10.0.0.7,",
	} {
		clitest.Contains(t, kafka.Run(t, Command(), "remove "+flags, 2), "empty")
	}
	emptyUser := removeCommand()
	remove := emptyUser.RunE
	emptyUser.RunE = func(c *cobra.Command, _ []string) error { return remove(c, []string{""}) }
	clitest.Contains(t, kafka.Run(t, emptyUser, "--topic t", 2), "empty")
	clitest.Rows(t, kafka.Run(t, Command(), "list", 0), "topic t alice allow read")
}
