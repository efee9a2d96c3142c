package objstore

import (
	"context"
	"fmt"
	"time"

	"github.com/minio/minio-go/v7"

	"sluice/core/wait"
)

const (
	// countInterval is long, because a count takes a request for each 1,000 versions.
	countInterval = 24 * time.Hour
	// recountInterval follows a failed count.
	recountInterval = 10 * time.Minute
	// versionedPoll is how often a store is checked for a sign of versioning. That sends no request.
	versionedPoll = time.Minute
)

// oldVersions is the result of a count.
type oldVersions struct {
	bytes   int64
	problem string
}

// OldVersions returns the size of the noncurrent versions that CountOldVersions has last found, or why it has failed.
func (s *Store) OldVersions() (bytes int64, problem string) {
	b, ok := s.backend.(*s3)
	if !ok || b.counted.Load() == nil {
		return 0, ""
	}
	last := b.counted.Load()
	return last.bytes, last.problem
}

// CountOldVersions counts the noncurrent versions at the location daily, until ctx ends. It begins once a response has
// had a version id, so a bucket without versioning gets no request and needs no further permission.
func (s *Store) CountOldVersions(ctx context.Context) {
	b, ok := s.backend.(*s3)
	for pause := versionedPoll; ok && wait.Sleep(ctx, pause); {
		pause = b.countOldVersions(ctx)
	}
}

// countOldVersions returns the time until the next count.
func (s *s3) countOldVersions(ctx context.Context) time.Duration {
	if !s.versioned.Load() {
		return versionedPoll
	}
	var bytes int64
	err := s.call(ctx, func() error {
		bytes = 0
		o := minio.ListObjectsOptions{Prefix: s.prefix, Recursive: true, WithVersions: true}
		for info := range s.client.ListObjectsIter(ctx, s.bucket, o) {
			if info.Err != nil {
				return info.Err
			}
			if !info.IsLatest {
				bytes += info.Size
			}
		}
		return ctx.Err() // the iterator ends silently when ctx does
	})
	if err != nil {
		problem := fmt.Sprintf("cannot count the old versions in the bucket %s, which needs the permission "+
			"s3:ListBucketVersions: %v", s.bucket, err)
		s.counted.Store(&oldVersions{problem: problem})
		return recountInterval
	}
	s.counted.Store(&oldVersions{bytes: bytes})
	return countInterval
}

func (s *s3) noteVersion(id string) {
	if id != "" {
		s.versioned.Store(true)
	}
}
