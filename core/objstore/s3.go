package objstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"sluice/core/wait"
)

const (
	// attemptsMax and firstBackoff, which doubles, cover an outage of half a minute.
	attemptsMax  = 6
	firstBackoff = time.Second
	// objectBytesMax limits the memory that Get uses. A record batch can have 100 MiB.
	objectBytesMax = 256 << 20
	// partBytes is the size of a part of a multipart upload, and the memory that an upload uses. S3 requires 5 MiB.
	partBytes = 8 << 20
	// partsMax is the limit of S3, which makes the largest upload 78 GiB.
	partsMax = 10000
	// abortTimeout limits the removal of the parts of a failed upload.
	abortTimeout = 10 * time.Second
)

// s3 is the backend for a bucket.
type s3 struct {
	client   *minio.Core
	bucket   string
	prefix   string        // empty, or ends in a slash
	backoff  time.Duration // before the second attempt
	attempts int

	autoStyle bool        // switch to virtual-host style when the store demands it
	virtual   atomic.Bool // requests use virtual-host style
	listV1    atomic.Bool // the store lacks ListObjectsV2
	noMD5     atomic.Bool // see OmitMD5
	etagForm  atomic.Int32
	versioned atomic.Bool // a response has had a version id
	counted   atomic.Pointer[oldVersions]
}

// call runs one operation, and repeats it after network errors and retriable responses. The client's own retries are
// off, because they give up after a few seconds and do not cover a download that breaks off.
func (s *s3) call(ctx context.Context, operation func() error) error {
	for attempt, backoff := 1, s.backoff; ; attempt++ {
		virtual := s.virtual.Load()
		err := translate(operation())
		if s.autoStyle && !virtual && demandsVirtualHost(err) {
			s.virtual.Store(true)
			continue
		}
		if err == nil || !retriable(err) || attempt >= s.attempts || !wait.Sleep(ctx, backoff) {
			return err
		}
		backoff *= 2
	}
}

// write is call for a request with a body. It supplies the values of Content-MD5, which Object Lock requires, and
// X-Amz-Content-Sha256. Unlike trailing checksums and chunked signatures, these work with every store.
func (s *s3) write(ctx context.Context, data []byte, request func(md5Base64, sha256Hex string) error) error {
	md5Base64, strong := "", sha256.Sum256(data)
	send := func() error { return request(md5Base64, hex.EncodeToString(strong[:])) }
	if s.noMD5.Load() {
		err := s.call(ctx, send)
		if failure, ok := errors.AsType[*S3Error](err); !ok || failure.Status != http.StatusBadRequest {
			return err
		}
		s.noMD5.Store(false)
	}
	weak := md5.Sum(data)
	md5Base64 = base64.StdEncoding.EncodeToString(weak[:])
	return s.call(ctx, send)
}

// confirmed rejects a successful response to a write that has no ETag. Every S3 store returns one.
func confirmed(etag string, err error) error {
	if err == nil && etag == "" {
		return fmt.Errorf("%w: the response to a write has no ETag", errNotS3)
	}
	return err
}

func (s *s3) put(ctx context.Context, name string, data []byte) error {
	return s.putWith(ctx, name, data, minio.PutObjectOptions{})
}

func (s *s3) putWith(ctx context.Context, name string, data []byte, o minio.PutObjectOptions) error {
	o.DisableContentSha256 = true // disables only the chunked signature
	return s.write(ctx, data, func(md5Sum, sha256Sum string) error {
		info, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(data), int64(len(data)), md5Sum,
			sha256Sum, o)
		s.noteVersion(info.VersionID)
		return confirmed(info.ETag, err)
	})
}

func (s *s3) upload(ctx context.Context, name string, r io.Reader) (size int64, err error) {
	first, err := io.ReadAll(io.LimitReader(r, partBytes))
	if err != nil {
		return 0, err
	}
	if len(first) < partBytes {
		return int64(len(first)), s.put(ctx, name, first)
	}
	u := multipart{s3: s, key: s.prefix + name}
	if err := s.call(ctx, func() (err error) {
		u.id, err = s.client.NewMultipartUpload(ctx, s.bucket, u.key, minio.PutObjectOptions{})
		return err
	}); err != nil {
		return 0, err
	}
	if size, err = u.send(ctx, first, r); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = s.client.AbortMultipartUpload(ctx, s.bucket, u.key, u.id) // else a lifecycle rule removes the parts
	}
	return size, err
}

// multipart is a multipart upload in progress.
type multipart struct {
	*s3
	key, id string
	parts   []minio.CompletePart
}

// send uploads part and the rest of r, reusing the memory of part, and completes the upload.
func (u *multipart) send(ctx context.Context, part []byte, r io.Reader) (size int64, err error) {
	for len(part) > 0 {
		if err := u.sendPart(ctx, part); err != nil {
			return 0, err
		}
		size += int64(len(part))
		n, err := fill(r, part)
		if err != nil {
			return 0, err
		}
		part = part[:n]
	}
	var info minio.UploadInfo
	err = u.call(ctx, func() (err error) {
		info, err = u.client.CompleteMultipartUpload(ctx, u.bucket, u.key, u.id, u.parts, minio.PutObjectOptions{})
		return err
	})
	if err != nil || info.ETag != "" {
		return size, err
	}
	// Ceph's RADOS Gateway 16 leaves the ETag of this response empty.
	stored, err := u.size(ctx, strings.TrimPrefix(u.key, u.prefix))
	if err == nil && stored != size {
		err = fmt.Errorf("the S3 store has %d bytes after an upload of %d", stored, size)
	}
	return size, err
}

func (u *multipart) sendPart(ctx context.Context, data []byte) error {
	number := len(u.parts) + 1
	if number > partsMax {
		return fmt.Errorf("the file exceeds the multipart upload limit of %d parts of %d bytes each",
			partsMax, partBytes)
	}
	return u.write(ctx, data, func(md5Sum, sha256Sum string) error {
		o := minio.PutObjectPartOptions{DisableContentSha256: true, Md5Base64: md5Sum, Sha256Hex: sha256Sum}
		part, err := u.client.PutObjectPart(ctx, u.bucket, u.key, u.id, number, bytes.NewReader(data),
			int64(len(data)), o)
		if err = confirmed(part.ETag, err); err == nil {
			u.parts = append(u.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
		}
		return err
	})
}

// fill reads until p is full or r ends. Unlike io.ReadFull, it distinguishes the end of r from a reader that fails with
// io.ErrUnexpectedEOF.
func fill(r io.Reader, p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = r.Read(p[n:])
		n += more
	}
	if errors.Is(err, io.EOF) {
		return n, nil
	}
	return n, err
}

func (s *s3) get(ctx context.Context, name string) ([]byte, error) {
	data, _, err := s.load(ctx, name)
	return data, err
}

func (s *s3) load(ctx context.Context, name string) ([]byte, Version, error) {
	var data bytes.Buffer
	var version Version
	err := s.call(ctx, func() error {
		body, info, _, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer func() { _ = body.Close() }()
		version = Version(info.ETag)
		if info.Size <= objectBytesMax {
			data.Reset()
			data.Grow(int(max(info.Size, 0)) + bytes.MinRead)
			_, err = data.ReadFrom(io.LimitReader(body, objectBytesMax+1))
		}
		if info.Size > objectBytesMax || data.Len() > objectBytesMax {
			return permanentError{fmt.Errorf("the object exceeds the limit of %d bytes", objectBytesMax)}
		}
		return err
	})
	return data.Bytes(), version, err
}

func (s *s3) size(ctx context.Context, name string) (size int64, err error) {
	err = s.call(ctx, func() error {
		info, err := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
		size = info.Size
		return err
	})
	if failure, ok := errors.AsType[*S3Error](err); ok && failure.Status/100 == 4 {
		// The response to HEAD has no body. A GET tells a missing object from a missing bucket or a rejected style.
		virtual := s.virtual.Load()
		if _, detailed := s.readAt(ctx, name, make([]byte, 1), 0); detailed != nil {
			return 0, detailed
		}
		if virtual != s.virtual.Load() {
			return s.size(ctx, name)
		}
	}
	return size, err
}

func (s *s3) readAt(ctx context.Context, name string, p []byte, off int64) (n int, err error) {
	var o minio.GetObjectOptions
	if err := o.SetRange(off, off+int64(len(p))-1); err != nil {
		return 0, err
	}
	err = s.call(ctx, func() error {
		body, _, header, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, o)
		if err != nil {
			return err
		}
		defer func() { _ = body.Close() }()
		if off > 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", off)) {
			return permanentError{errors.New("the S3 store ignored the Range header")}
		}
		n, err = fill(body, p)
		return err
	})
	if failure, ok := errors.AsType[*S3Error](err); ok && failure.Status == http.StatusRequestedRangeNotSatisfiable {
		return 0, nil
	}
	return n, err
}

func (s *s3) list(ctx context.Context, prefix string, visit func(Object) bool) error {
	o := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, FetchOwner: new(false)}
	first := ""
	// resume continues after the last key that was visited.
	resume := func() error {
		o.UseV1 = s.listV1.Load()
		for info := range s.client.ListObjectsIter(ctx, s.bucket, o) {
			switch {
			case info.Err != nil:
				return info.Err
			case info.Key == first:
				return permanentError{errors.New("the S3 store returned only part of the list of objects, " +
					"and cannot return the next page")}
			case first == "":
				first = info.Key
			}
			o.StartAfter = info.Key
			isFolder := strings.HasSuffix(info.Key, "/") // as web consoles create them
			if !isFolder && !visit(Object{strings.TrimPrefix(info.Key, s.prefix), info.Size}) {
				return nil
			}
		}
		return ctx.Err() // the iterator ends silently when ctx does
	}
	for {
		before := o.StartAfter
		err := s.call(ctx, resume)
		if failure, ok := errors.AsType[*S3Error](err); ok && failure.Code == minio.NotImplemented && !o.UseV1 {
			s.listV1.Store(true)
		} else if err == nil || !retriable(err) || ctx.Err() != nil || o.StartAfter == before {
			return err // a long listing gets new attempts for as long as it advances
		}
	}
}

func (s *s3) remove(ctx context.Context, name string) error {
	err := s.call(ctx, func() error {
		return s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (s *s3) move(ctx context.Context, from, to string) error {
	err := s.call(ctx, func() error {
		// A copy that fails late has status 200 and an error as its body, which the client takes for a result.
		info, err := s.client.CopyObject(ctx, s.bucket, s.prefix+from, s.bucket, s.prefix+to, nil,
			minio.CopySrcOptions{}, minio.PutObjectOptions{})
		if err == nil && info.ETag == "" {
			return errors.New("the S3 store did not confirm that the object was copied")
		}
		return err
	})
	if failure, ok := errors.AsType[*S3Error](err); ok && failure.Status == http.StatusBadRequest {
		if _, missing := s.size(ctx, from); errors.Is(missing, fs.ErrNotExist) { // SeaweedFS returns InvalidArgument
			return missing
		}
	}
	if err != nil {
		return err
	}
	return s.remove(ctx, from)
}

// swap sends the ETag in quotes, as HTTP requires. Ceph's RADOS Gateway 16 compares the header with the bare ETag, and
// so rejects every such write. Until a write has succeeded, a conflict is therefore checked by reading the file.
func (s *s3) swap(ctx context.Context, name string, data []byte, old Version) error {
	form := s.etagForm.Load()
	err := s.putIf(ctx, name, data, old, form)
	if old == "" || form != etagUnknown {
		return err
	}
	form = etagQuoted
	if errors.Is(err, ErrConflict) {
		if _, current, _ := s.load(ctx, name); current != old {
			return err
		}
		form = etagBare
		err = s.putIf(ctx, name, data, old, form)
	}
	if err == nil {
		s.etagForm.Store(form)
	}
	return err
}

// The forms in which a store accepts an ETag in If-Match.
const (
	etagUnknown int32 = iota
	etagQuoted
	etagBare
)

func (s *s3) putIf(ctx context.Context, name string, data []byte, old Version, form int32) error {
	var o minio.PutObjectOptions
	if old == "" {
		o.SetMatchETagExcept("*")
	} else {
		o.SetMatchETag(string(old))
	}
	if old != "" && form == etagBare {
		ctx = context.WithValue(ctx, bareETag{}, true)
	}
	err := s.putWith(ctx, name, data, o)
	failure, ok := errors.AsType[*S3Error](err)
	if ok && (failure.Status == http.StatusPreconditionFailed || failure.Code == "ConditionalRequestConflict" ||
		old != "" && errors.Is(err, fs.ErrNotExist)) {
		return ErrConflict
	}
	if ok && failure.Status == http.StatusNotImplemented {
		return ErrNoConditions
	}
	return err
}
