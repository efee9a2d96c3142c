package artifact

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/leader"
	"sluice/core/systopic"
)

const (
	// newest is the timestamp with which ListOffsets returns the record with the highest timestamp.
	newest = -3
	// writeTimeout limits each request, so that an upload of any size fails when the cluster does.
	writeTimeout = time.Minute
)

// Upload stores a signed manifest and the content that it describes. Both topics must exist. If the same content is
// already stored under the name and version, it only replaces the manifest; other content is an error.
func Upload(ctx context.Context, kafka *kgo.Client, m Manifest, content io.Reader) (Manifest, error) {
	if err := m.Validate(); err != nil {
		return m, err
	}
	var old Manifest
	err := retry(ctx, func(ctx context.Context) (err error) {
		old, err = Find(ctx, kafka, m.Ref())
		return err
	})
	switch {
	case errors.Is(err, ErrNotFound):
		if m.Uploaded, err = uploadTime(ctx, kafka); err == nil {
			err = writeChunks(ctx, kafka, m, content)
		}
	case err == nil && old.SHA256 != m.SHA256:
		err = errors.New("it already exists with other content: use another version, or delete it first")
	default:
		m.Uploaded = old.Uploaded
	}
	if err == nil {
		value, _ := json.Marshal(m) // texts, numbers and a recent time always encode
		err = produce(ctx, kafka, &kgo.Record{Topic: systopic.Artifacts, Key: []byte(m.Ref()), Value: value})
	}
	if err != nil {
		return m, fmt.Errorf("upload %s: %w", m.Ref(), err)
	}
	return m, nil
}

func retry(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return leader.Retry(ctx, func() error { return request(ctx) })
}

func produce(ctx context.Context, kafka *kgo.Client, records ...*kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return leader.ProduceSync(ctx, kafka, records...).FirstErr()
}

// uploadTime returns a time after that of every stored chunk, even if the local clock is behind.
func uploadTime(ctx context.Context, kafka *kgo.Client) (time.Time, error) {
	var last int64
	err := retry(ctx, func(ctx context.Context) error {
		log, err := describe(ctx, kafka, systopic.ArtifactChunks)
		if err == nil {
			_, last, err = log.Offset(ctx, newest)
		}
		return err
	})
	return time.UnixMilli(max(time.Now().UnixMilli(), last+1)).UTC(), err
}

// writeChunks waits for each chunk, so that it is a batch of its own, which a gateway can fetch alone.
func writeChunks(ctx context.Context, kafka *kgo.Client, m Manifest, content io.Reader) error {
	sum, buffer := sha256.New(), make([]byte, ChunkBytes)
	for i := range m.chunks() {
		chunk := buffer[:m.chunkBytes(i)]
		if _, err := io.ReadFull(io.TeeReader(content, sum), chunk); err != nil {
			return fmt.Errorf("read the file: %w", err)
		}
		if err := produce(ctx, kafka, &kgo.Record{
			Topic: systopic.ArtifactChunks, Key: []byte(m.chunkKey(i)), Value: bytes.Clone(chunk),
			Timestamp: m.chunkTime(i),
		}); err != nil {
			return err
		}
	}
	if hex.EncodeToString(sum.Sum(nil)) != m.SHA256 {
		return errors.New("the file has changed since it was signed")
	}
	return nil
}

// Delete removes an artifact. Compaction frees its space later.
func Delete(ctx context.Context, kafka *kgo.Client, m Manifest) error {
	err := produce(ctx, kafka, &kgo.Record{Topic: systopic.Artifacts, Key: []byte(m.Ref())})
	if err == nil {
		tombstones := make([]*kgo.Record, m.chunks())
		for i := range m.chunks() {
			tombstones[i] = &kgo.Record{Topic: systopic.ArtifactChunks, Key: []byte(m.chunkKey(i))}
		}
		err = produce(ctx, kafka, tombstones...)
	}
	if err != nil {
		return fmt.Errorf("delete %s: %w", m.Ref(), err)
	}
	return nil
}
