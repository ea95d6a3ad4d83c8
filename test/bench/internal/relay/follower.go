package relay

import (
	"encoding/binary"
	"net"
)

// follow stores the leader's requests. It needs one thread and three system calls for all requests that are waiting:
// a read, a synchronous write, and the answer, which is the number of bytes that it has stored so far.
func follow(listener *net.TCPListener, file *ring, ready func()) error {
	buf, err := newBuffer()
	if err != nil {
		return err
	}
	ready()
	leader, err := listener.AcceptTCP()
	if err != nil {
		return err
	}
	answer := make([]byte, 8)
	for stored := 0; ; {
		frames, err := readFrames(leader, buf)
		if err != nil {
			return err
		}
		for frame := range eachFrame(frames) {
			if _, _, err := decode(frame); err != nil {
				return err
			}
		}
		blocks := padded(frames)
		if err := file.write(file.reserve(len(blocks)), blocks); err != nil {
			return err
		}
		stored += len(frames)
		binary.BigEndian.PutUint64(answer, uint64(stored))
		if _, err := leader.Write(answer); err != nil {
			return err
		}
	}
}
