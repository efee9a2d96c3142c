package firmwaresim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"sluice/firmware-sim/recording"
)

// replayWindow is how many rows may wait for their acknowledgement.
const replayWindow = 64

// Replay describes the playing of a recording.
type Replay struct {
	Broker   string
	Topic    string
	ClientID string  // "" = made from the topic
	QoS      byte    // 0, 1 or 2
	Speed    float64 // 1 = as recorded, 60 = a minute in a second, 0 = as fast as the broker takes it
	Username string
	Password string
	Format   recording.Options         // what the file leaves open
	Progress func(rows int, at string) // called after every row, with its time as the file has it; nil = nobody
}

// Played is what became of a recording.
type Played struct {
	Rows int // acknowledged; with QoS 0: written
	Gaps int // left out, as they had no value
}

// sent is a row that waits for its acknowledgement.
type sent struct {
	token paho.Token
	row   recording.Row
}

// Run publishes every row of r that has a value, in order. It ends early when ctx does, or with an error that names the row; what was sent by
// then is waited for, and counted.
func (p Replay) Run(ctx context.Context, r io.Reader) (Played, error) {
	if p.QoS > 2 || p.Speed < 0 || p.Topic == "" {
		return Played{}, fmt.Errorf("invalid replay options (topic %q, QoS %d, speed %v): the topic is required, "+
			"QoS must be 0 to 2, and speed must not be negative", p.Topic, p.QoS, p.Speed)
	}
	rows, err := recording.Open(r, p.Format)
	if err != nil {
		return Played{}, err
	}
	if p.ClientID == "" {
		p.ClientID = "replay-" + p.Topic
	}
	client := paho.NewClient(clientOptions(p.Broker, p.ClientID, p.Username, p.Password).SetConnectRetry(false))
	if err := wait(ctx, client.Connect()); err != nil {
		return Played{}, fmt.Errorf("connect to %s: %w", p.Broker, err)
	}
	defer client.Disconnect(1000)
	done, err := p.publish(ctx, client, rows)
	return Played{Rows: done, Gaps: rows.Gaps()}, err
}

func (p Replay) publish(ctx context.Context, client paho.Client, rows *recording.Reader) (done int, err error) {
	var waiting []sent
	err = p.each(ctx, rows, func(row recording.Row) (err error) {
		// A reader could not know the file's time zone or order of dates, and would use the time of arrival.
		message := replayed(row.At.Format(time.RFC3339Nano), row.Value)
		waiting = append(waiting, sent{client.Publish(p.Topic, p.QoS, false, message), row})
		if len(waiting) >= replayWindow {
			done, waiting, err = p.settle(ctx, waiting, done)
		}
		return err
	})
	for len(waiting) > 0 {
		var lost error
		if done, waiting, lost = p.settle(ctx, waiting, done); lost != nil {
			return done, errors.Join(err, lost)
		}
	}
	return done, err
}

// each calls publish for every row when its time has come.
func (p Replay) each(ctx context.Context, rows *recording.Reader, publish func(recording.Row) error) error {
	var previous time.Time
	for {
		row, err := rows.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := p.pace(ctx, previous, row.At); err != nil {
			return err
		}
		previous = row.At
		if err := publish(row); err != nil {
			return err
		}
	}
}

// settle waits for the oldest row.
func (p Replay) settle(ctx context.Context, waiting []sent, done int) (int, []sent, error) {
	if err := wait(ctx, waiting[0].token); err != nil {
		return done, waiting, fmt.Errorf("publish line %d: %w", waiting[0].row.Line, err)
	}
	if p.Progress != nil {
		p.Progress(done+1, waiting[0].row.Timestamp)
	}
	return done + 1, waiting[1:], nil
}

// pace waits as long as the recording did between two rows. A clock that was set back in the recording costs nothing.
func (p Replay) pace(ctx context.Context, previous, next time.Time) error {
	if p.Speed == 0 || previous.IsZero() || !next.After(previous) {
		return ctx.Err()
	}
	t := time.NewTimer(time.Duration(float64(next.Sub(previous)) / p.Speed))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

func wait(ctx context.Context, t paho.Token) error {
	select {
	case <-t.Done():
		return t.Error()
	case <-ctx.Done():
		return ctx.Err()
	}
}
