package bulkcmd

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/tools/backupjob"
)

// openInput opens the named file, or standard input for "-". It also returns the size in bytes, or
// -1 if the size is unknown.
func openInput(cmd *cobra.Command, name string) (io.ReadCloser, int64, error) {
	if name == "-" {
		return io.NopCloser(cmdutil.NewInterruptibleReader(cmd.Context(), cmd.InOrStdin())), -1, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil || info.IsDir() {
		_ = f.Close() // the file was only read
		if err == nil {
			err = directoryError(name)
		}
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return struct {
			io.Reader
			io.Closer
		}{cmdutil.NewInterruptibleReader(cmd.Context(), f), f}, -1, nil
	}
	return f, info.Size(), nil
}

// checksumFile returns the checksum of a regular file without consuming it, or 0 for a stream.
func checksumFile(ctx context.Context, input io.Reader, size int64) (uint32, error) {
	file, isFile := input.(io.ReaderAt)
	if !isFile || size < 0 {
		return 0, nil
	}

	sum := crc32.NewIEEE()
	_, err := io.Copy(sum, cmdutil.ReadUntilCancelled(ctx, io.NewSectionReader(file, 0, size)))
	return sum.Sum32(), err
}

var errFileChanged = errors.New("the file has changed while it was being loaded; load it again once it is complete")

// unchangedReader reads a file, and fails at its end unless the content has had the expected checksum.
type unchangedReader struct {
	file      io.Reader
	sum, want uint32
}

func (r *unchangedReader) Read(p []byte) (int, error) {
	n, err := r.file.Read(p)
	r.sum = crc32.Update(r.sum, crc32.IEEETable, p[:n])

	if errors.Is(err, io.EOF) && r.sum != r.want {
		return n, errFileChanged
	}
	return n, err
}

// directoryError returns the error for loading a directory, which points to "cartwheel restore" if
// the directory is a backup.
func directoryError(name string) error {
	if backupjob.IsBackupDir(name) {
		return fmt.Errorf(`%s is a Cartwheel backup; use "cartwheel restore" for backups`, name)
	}
	return fmt.Errorf("%s is a directory", name)
}

// inputName returns the name of the input for use in messages.
func inputName(file string) string {
	if file == "-" {
		return "standard input"
	}
	return file
}
