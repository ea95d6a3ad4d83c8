package relay

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listen serves Kafka clients.
func (l *leader) listen(listener *net.TCPListener) error {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			report(l.serve(conn))
		}()
	}
}

// serve answers the requests of one connection, until it starts to produce.
func (l *leader) serve(conn net.Conn) error {
	file, err := os.Open(l.file.file.Name())
	if err != nil {
		return err
	}
	defer file.Close()
	for buf := make([]byte, bufferBytes); ; {
		frames, err := readFrames(conn, buf)
		if err != nil {
			return err
		}
		for frame := range eachFrame(frames) {
			req, correlation, err := decode(frame)
			if err != nil {
				return err
			}
			switch req := req.(type) {
			case *kmsg.ProduceRequest:
				return l.produce(conn, frames)
			case *kmsg.FetchRequest:
				ranges := l.index.await(req.Topics[0].Partitions, time.Duration(req.MaxWaitMillis)*time.Millisecond)
				err = l.sendBatches(conn, file, correlation, ranges)
			default:
				_, err = conn.Write(appendResponse(nil, correlation, l.describe(req, conn.LocalAddr().(*net.TCPAddr))))
			}
			if err != nil {
				return err
			}
		}
	}
}

// describe answers the requests with which a client starts. Every consumer starts at offset 0.
func (l *leader) describe(req kmsg.Request, self *net.TCPAddr) kmsg.Response {
	resp := req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for key, version := range versions {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
	case *kmsg.MetadataResponse:
		topic := kmsg.MetadataResponseTopic{Topic: new(Topic)}
		for i := range int32(len(l.index.ranges)) {
			topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{Partition: i})
		}
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: self.IP.String(), Port: int32(self.Port)}}
		resp.Topics = []kmsg.MetadataResponseTopic{topic}
	case *kmsg.ListOffsetsResponse:
		topic := kmsg.ListOffsetsResponseTopic{Topic: Topic}
		for i := range int32(len(l.index.ranges)) {
			topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: i})
		}
		resp.Topics = []kmsg.ListOffsetsResponseTopic{topic}
	case *kmsg.InitProducerIDResponse:
		resp.ProducerID = 1
	}
	return resp
}

// sendBatches writes a Fetch response of version 4. It does not use kmsg, so that sendfile can send large batches.
func (l *leader) sendBatches(conn net.Conn, file *os.File, correlation int32, ranges []found) error {
	const rangeHeaderBytes = 4 + 2 + 8 + 8 + 4 + 4
	out := kbin.AppendInt32(make([]byte, lengthBytes, blockBytes), correlation)
	out = kbin.AppendInt32(out, 0) // the throttle time
	out = kbin.AppendArrayLen(kbin.AppendString(kbin.AppendArrayLen(out, 1), Topic), len(ranges))
	size := len(out) - lengthBytes
	for _, f := range ranges {
		size += rangeHeaderBytes + f.bytes
	}
	binary.BigEndian.PutUint32(out, uint32(size))
	for _, f := range ranges {
		out = kbin.AppendInt16(kbin.AppendInt32(out, f.partition), f.code)
		out = kbin.AppendInt64(kbin.AppendInt64(out, f.endOffset), f.endOffset)
		out = kbin.AppendInt32(kbin.AppendArrayLen(out, 0), int32(f.bytes)) // no aborted transactions
		for _, e := range f.batches {
			if out = append(out, e.kept...); e.kept != nil {
				continue
			}
			if _, err := conn.Write(out); err != nil {
				return err
			}
			out = out[:0]
			if _, err := file.Seek(e.position%l.file.size, io.SeekStart); err != nil {
				return err
			}
			if _, err := io.CopyN(conn, file, int64(e.size)); err != nil {
				return err
			}
		}
	}
	_, err := conn.Write(out)
	return err
}
