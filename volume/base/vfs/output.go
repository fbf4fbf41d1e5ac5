package vfs

const (
	outBuffer = 256 << 10 // bytes gathered before they are written to a new file
	syncEach  = 32 << 20  // bytes of a new file between fsyncs: a single one at the end would hold up those of others
)

// Output writes a new file from its beginning, through a buffer.
type Output struct {
	File   File
	Size   int64 // including what is in buf
	synced int64
	buf    []byte
}

// Append adds p to the file. Short pieces are gathered in the buffer, and long ones go straight to the
// file. It syncs after every syncEach bytes.
func (o *Output) Append(p []byte) error {
	if len(o.buf)+len(p) > outBuffer {
		if err := o.flush(); err != nil {
			return err
		}
	}
	if len(p) >= outBuffer {
		if _, err := o.File.WriteAt(p, o.Size); err != nil {
			return err
		}
	} else {
		o.buf = append(o.buf, p...)
	}
	o.Size += int64(len(p))
	return o.SyncAfter(syncEach)
}

// AppendHole adds n zeros that take no space, if the file system has holes.
func (o *Output) AppendHole(n int64) error {
	if n == 0 {
		return nil
	}
	if err := o.flush(); err != nil {
		return err
	}
	o.Size += n
	return o.File.Truncate(o.Size)
}

// SyncAfter is Sync once the file has grown by n bytes since the last fsync, and does nothing before.
func (o *Output) SyncAfter(n int64) error {
	if o.Size-o.synced < n {
		return nil
	}
	return o.Sync()
}

func (o *Output) flush() error {
	if len(o.buf) == 0 {
		return nil
	}
	_, err := o.File.WriteAt(o.buf, o.Size-int64(len(o.buf)))
	o.buf = o.buf[:0]
	return err
}

// Sync writes the buffer out, and fsyncs the file if it has grown since the last fsync.
func (o *Output) Sync() error {
	if err := o.flush(); err != nil || o.synced == o.Size {
		return err
	}
	o.synced = o.Size
	return o.File.Sync()
}

// Close closes the file, if there is one. It does not write the buffer out.
func (o *Output) Close() error {
	if o.File == nil {
		return nil
	}
	return o.File.Close()
}
