package backup

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTopicRecreatedDuringBackup(t *testing.T) {
	t.Parallel()
	from, to, store := startFake(t, "old"), startFake(t, "new"), newVault(t)
	from.create("t", 1)
	from.write("t", 0, 3)
	fetching, recreated := make(chan struct{}), make(chan struct{})
	from.ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		from.DropControl()
		close(fetching)
		from.SleepControl(func() { <-recreated })
		return nil, nil, false
	})
	go func() {
		defer close(recreated)
		<-fetching
		if _, err := from.admin.DeleteTopic(t.Context(), "t"); err != nil {
			t.Error(err)
		}
		from.create("t", 1)
		from.write("t", 7, 9)
	}()
	if s, _ := from.save(store, 1); len(s.Topics) != 1 {
		t.Fatalf("the backup has the topics %+v", s.Topics)
	}
	if err := to.restore(store, RestoreOptions{}); err != nil {
		t.Fatal(err)
	}
	if got := keysOf(to.read("t")); !slices.Equal(got, []string{"key-7", "key-8"}) {
		t.Errorf("the topic has %v", got)
	}
}

func TestBackupNamesTheStateOfReplicatedGatewaysAsExcluded(t *testing.T) {
	t.Parallel()
	from := startFake(t, "old")
	from.create("t", 1)
	from.create("sluice.gateway-state.dc", 1)
	s, _ := from.save(newVault(t), 1)
	if excluded := s.Excluded.String(); len(s.Topics) != 1 || excluded != "topic sluice.gateway-state.dc" {
		t.Errorf("the backup has %d topics, and excludes %q", len(s.Topics), excluded)
	}
}
