package downlink

import (
	"context"
	"encoding/json"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/systopic"
	"sluice/core/wait"
)

// shadowsPause gathers changes, so that a device that reports often costs one record in this time.
const shadowsPause = 5 * time.Second

// Shadows is the gateway's store of device shadows. edge/internal/shadow implements and documents it.
type Shadows interface {
	Pending(bytesMax int) (shadows []devicemsg.Shadow, changed <-chan struct{})
	Reported([]devicemsg.Shadow)
	Refresh()
	Alarms() []string
}

// reportShadows writes the shadows that have changed, until something fails. It sends nothing while none changes.
func (l *Link) reportShadows(ctx context.Context) error {
	for wrote := false; ; {
		shadows, changed := l.o.Shadows.Pending(statesBytesMax)
		if len(shadows) > 0 {
			if err := l.produceShadows(ctx, shadows); err != nil {
				return err
			}
			l.o.Shadows.Reported(shadows)
			l.shadowing.Set(nil)
			wrote = true
			continue
		}
		if wrote {
			wait.Sleep(ctx, shadowsPause)
		}
		select {
		case <-changed:
			wrote = false
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *Link) produceShadows(ctx context.Context, shadows []devicemsg.Shadow) error {
	t, err := l.cluster.topic(ctx, systopic.Shadows)
	if err != nil {
		return err
	}
	now, _ := l.o.Clock.Now()
	batch := newBatch(len(shadows))
	for _, s := range shadows {
		value, err := json.Marshal(s)
		if err != nil {
			return err
		}
		batch.Add(now.UnixMilli(), []byte(s.Gateway+"/"+s.Device), value, nil)
	}
	a, err := l.cluster.produce(ctx, t, batch)
	if err != nil {
		return err
	}
	if last := l.shadowsEnd; last.topicID != "" && (a.topicID != last.topicID || a.offset <= last.offset) {
		l.o.Shadows.Refresh() // the topic has lost the earlier records
	}
	l.shadowsEnd = a
	return nil
}
