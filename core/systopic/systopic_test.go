package systopic

import "testing"

// Devices could write to a topic that the list omits.
func TestTopicsWithSettingsOrStateAreListed(t *testing.T) {
	for topic := range settings {
		if !Is(topic) {
			t.Errorf("%s has settings, but is not listed", topic)
		}
	}
	for topic := range stateIn {
		if !Is(topic) {
			t.Errorf("%s has state, but is not listed", topic)
		}
	}
}

func TestSimilarNamesBelongToUsers(t *testing.T) {
	for topic, want := range map[string]bool{
		"sluice.commands.depot":      true,
		"sluice.dead-letter.depot":   true,
		"sluice.gateway-state.depot": true,
		"sluice.connect-replay.sql":  true,
		"sluice.commands":            false,
		"sluice.dead-letters":        false,
		"sluice.alerts.copy":         false,
		"site.sluice.commands.depot": false,
	} {
		if got := Is(topic); got != want {
			t.Errorf("Is(%q) = %t", topic, got)
		}
	}
}

func TestCallersGetCopies(t *testing.T) {
	clear(All())
	clear(Standard(Inventory).Configs)
	if !Is(Inventory) || Standard(Inventory).Configs["cleanup.policy"] != "compact" {
		t.Error("a caller has changed the package's tables")
	}
}
