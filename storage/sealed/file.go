package sealed

import (
	"crypto/cipher"
	"io"
	"os"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// file is an open encrypted file. Offsets in the underlying file are larger by headerBytes.
type file struct {
	vfs.File
	data cipher.Block
	// read and written are the offsets of the next Read and Write.
	read, written int64
	// useWriteAt makes Write use WriteAt. It is set for existing files opened read-write, whose underlying write position is
	// not after the header.
	useWriteAt bool
	// renameErr is the error from syncing the directory after this file replaced another. If it is set, a power loss may
	// undo the rename, so every later sync must fail.
	renameErr error
	// buffers is the file system's pool of ciphertext buffers. Encrypting in place would be wrong, because a write is
	// retried with the same slice when the disk is full.
	buffers *sync.Pool
}

// Read implements vfs.File.
func (f *file) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	stream(f.data, f.read).XORKeyStream(p[:n], p[:n])
	f.read += int64(n)
	return n, err
}

// ReadAt implements vfs.File.
func (f *file) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset+headerBytes)
	stream(f.data, offset).XORKeyStream(p[:n], p[:n])
	return n, err
}

// Write implements vfs.File.
func (f *file) Write(p []byte) (int, error) {
	var n int
	var err error
	if f.useWriteAt {
		n, err = f.WriteAt(p, f.written)
	} else {
		n, err = f.encrypted(p, f.written, f.File.Write)
	}
	f.written += int64(n)
	return n, err
}

// WriteAt implements vfs.File. Overwriting reuses the key stream, so an attacker with both ciphertexts learns the XOR
// of the plaintexts. Pebble never overwrites data.
func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	return f.encrypted(p, offset, func(p []byte) (int, error) { return f.File.WriteAt(p, offset+headerBytes) })
}

func (f *file) encrypted(p []byte, offset int64, write func([]byte) (int, error)) (int, error) {
	buffer := f.buffers.Get().(*[]byte)
	defer f.buffers.Put(buffer)
	if cap(*buffer) < len(p) {
		*buffer = make([]byte, len(p))
	}
	out := (*buffer)[:len(p)]
	stream(f.data, offset).XORKeyStream(out, p)
	return write(out)
}

// Preallocate implements vfs.File.
func (f *file) Preallocate(offset, length int64) error {
	return f.File.Preallocate(offset+headerBytes, length)
}

// SyncTo implements vfs.File.
func (f *file) SyncTo(length int64) (bool, error) { return f.File.SyncTo(length + headerBytes) }

// Prefetch implements vfs.File.
func (f *file) Prefetch(offset, length int64) error {
	return f.File.Prefetch(offset+headerBytes, length)
}

// Stat implements vfs.File.
func (f *file) Stat() (vfs.FileInfo, error) {
	info, err := f.File.Stat()
	if err != nil {
		return nil, err
	}
	return sizedInfo{info, max(0, info.Size()-headerBytes)}, nil
}

// emptyFile is a file whose creation was interrupted before the header was written.
type emptyFile struct{ vfs.File }

// Read implements vfs.File.
func (emptyFile) Read([]byte) (int, error) { return 0, io.EOF }

// ReadAt implements vfs.File.
func (emptyFile) ReadAt([]byte, int64) (int, error) { return 0, io.EOF }

// Prefetch implements vfs.File.
func (emptyFile) Prefetch(int64, int64) error { return nil }

// Stat implements vfs.File.
func (e emptyFile) Stat() (vfs.FileInfo, error) {
	info, err := e.File.Stat()
	if err != nil {
		return nil, err
	}
	return sizedInfo{info, 0}, nil
}

// sizedInfo is a FileInfo that reports the plaintext size.
type sizedInfo struct {
	vfs.FileInfo
	size int64
}

// Size implements vfs.FileInfo.
func (s sizedInfo) Size() int64 { return s.size }

var _ os.FileInfo = sizedInfo{}
