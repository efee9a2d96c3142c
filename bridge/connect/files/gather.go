package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"sluice/bridge/connect"
)

const (
	// gatheredSuffix ends the names of files whose hour may still get readings. The name begins with a dot, so that readers of the directory leave them alone.
	gatheredSuffix = ".lines"
	// lateFor is how long after an hour its readings may still come into the same file. Later ones make another.
	lateFor = 15 * time.Minute
	// backlogFor limits how long further late readings delay the file. A device whose clock has stopped sends them
	// indefinitely.
	backlogFor = time.Hour
	// parquetSuffix ends the names of finished files.
	parquetSuffix = ".parquet"
)

// gatheredName includes the optional columns, so that lines with different columns never share a file.
func gatheredName(hour string, columns connect.Columns) string {
	return "." + strings.Join(append([]string{hour}, columns.Names()...), "+") + gatheredSuffix
}

func parseGatheredName(name string) (time.Time, connect.Columns, error) {
	parts := strings.Split(strings.TrimSuffix(path.Base(name)[1:], gatheredSuffix), "+")
	hour, err := time.Parse(hourLayout, parts[0])
	columns, unknown := connect.ParseTableColumns(parts[1:])
	return hour, columns, errors.Join(err, unknown)
}

// finish makes Parquet files of the gathered lines whose hour has been over for a while.
func (b *book) finish(now time.Time) error {
	names, err := fs.Glob(os.DirFS(b.dir), "*/.*"+gatheredSuffix)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	for _, name := range names {
		hour, columns, err := parseGatheredName(name)
		info, gone := os.Stat(filepath.Join(b.dir, name))
		if err != nil || gone != nil || now.Sub(hour) < time.Hour+lateFor {
			continue
		}
		if b.due[name].IsZero() {
			b.due[name] = now
		}
		if now.Sub(info.ModTime()) < lateFor && now.Sub(b.due[name]) < backlogFor { // a backlog is still arriving
			continue
		}
		if err := b.finish1(name, hour, columns); err != nil {
			return err
		}
		delete(b.due, name)
	}
	return nil
}

// finish1 notes what becomes what before it changes a name, so that a crash leaves neither both nor none.
func (b *book) finish1(gathered string, hour time.Time, columns connect.Columns) error {
	written := gathered + ".new"
	if err := writeParquet(filepath.Join(b.dir, gathered), filepath.Join(b.dir, written), columns); err != nil {
		return err
	}
	begin := path.Join(path.Dir(gathered), hour.Format(hourLayout))
	to := begin + parquetSuffix
	for n := 2; exists(filepath.Join(b.dir, to)); n++ {
		to = fmt.Sprintf("%s-%d%s", begin, n, parquetSuffix)
	}
	b.kept.Finished = &finished{gathered, written, to}
	if err := b.save(); err != nil {
		return err
	}
	return b.rename()
}

// finished says which gathered lines a new Parquet file has, and how it will be called.
type finished struct {
	Gathered string `json:"gathered"`
	Written  string `json:"written"`
	To       string `json:"to"`
}

// rename does what was noted, or what is left of it.
func (b *book) rename() error {
	f := b.kept.Finished
	if f == nil {
		return nil
	}
	to := filepath.Join(b.dir, f.To)
	if err := os.Rename(filepath.Join(b.dir, f.Written), to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("finish a Parquet file: %w", err)
	}
	if err := syncDir(filepath.Dir(to)); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(b.dir, f.Gathered)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove a staging file: %w", err)
	}
	b.kept.Finished = nil
	return errors.Join(syncDir(filepath.Dir(to)), b.save())
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}
