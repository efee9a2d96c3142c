package fleet

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/systopic"
	"sluice/core/topiclog"
)

func TestCatchUpRejectsAHalfRestoredTopic(t *testing.T) {
	withCore(t, func(c *fakeCore) {
		c.must(c.CreateTopic(systopic.Restores, 1, nil))
		var saved topiclog.Position
		poll := func(marker string) (err error) {
			c.contact(func(s *Session, topic Topic) {
				key := fmt.Appendf(nil, `{"target_id":%q}`, base64.StdEncoding.EncodeToString(topic.ID[:]))
				record := &kgo.Record{Topic: systopic.Restores, Key: key, Value: []byte(marker)}
				c.must(s.client.ProduceSync(c.Context(), record).FirstErr())
				at := saved
				if err = s.CatchUp(c.Context(), topic, &at, new(offers)); err == nil {
					saved = at
				}
			})
			return err
		}
		c.must(poll("\x01b")) // the topic is still empty
		c.produce(time.Now(), "an old password")
		if err := poll("\x01r"); err == nil || !strings.Contains(err.Error(), "a restore has not finished") {
			t.Errorf("reading during the restore returned %v", err)
		}
		c.must(poll("\x01e"))
		if saved.Offsets[0] != 1 {
			t.Errorf("the position is %+v", saved)
		}
	})
}
