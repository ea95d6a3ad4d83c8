//go:build cluster

package bench

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// bareKafka is a front end for the bare quorum that a Kafka client can use. It checks nothing and keeps no log, so it
// shows what the client and the Kafka protocol add to the bare quorum.
type bareKafka struct {
	addr *net.TCPAddr
	// commit writes a record on a majority. The client has only one connection that produces.
	commit func(record []byte) error
	offset int64
}

func (k *bareKafka) listen(l net.Listener) error {
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			for in := bufio.NewReader(conn); k.answer(in, conn) == nil; {
			}
		}()
	}
}

// answer serves one request.
func (k *bareKafka) answer(in io.Reader, out io.Writer) error {
	var size uint32
	if err := binary.Read(in, binary.BigEndian, &size); err != nil {
		return err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(in, frame); err != nil {
		return err
	}
	header := kbin.Reader{Src: frame}
	req := kmsg.RequestForKey(header.Int16())
	req.SetVersion(header.Int16())
	correlation := header.Int32()
	header.NullableString() // the client id
	resp := req.ResponseKind()
	if err := k.fill(req, header.Src, resp); err != nil {
		return err
	}
	frame = resp.AppendTo(kbin.AppendInt32(frame[:4], correlation))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	_, err := out.Write(frame)
	return err
}

// fill offers only versions without tagged fields, which have the simplest headers.
func (k *bareKafka) fill(req kmsg.Request, body []byte, resp kmsg.Response) error {
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for key, version := range map[kmsg.Key]int16{kmsg.Produce: 8, kmsg.Metadata: 8, kmsg.InitProducerID: 1} {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
	case *kmsg.MetadataResponse:
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: k.addr.IP.String(), Port: int32(k.addr.Port)}}
		resp.Topics = []kmsg.MetadataResponseTopic{
			{Topic: new("sync"), Partitions: []kmsg.MetadataResponseTopicPartition{{}}}}
	case *kmsg.InitProducerIDResponse:
		resp.ProducerID = 1
	case *kmsg.ProduceResponse:
		resp.Topics = []kmsg.ProduceResponseTopic{
			{Topic: "sync", Partitions: []kmsg.ProduceResponseTopicPartition{{BaseOffset: k.offset}}}}
		k.offset++
		return k.commit(body[:bareRecord])
	default:
		return fmt.Errorf("unexpected request %T", req)
	}
	return nil
}
