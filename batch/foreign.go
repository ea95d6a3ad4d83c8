package batch

import (
	"encoding/binary"

	"github.com/vtop-log/vtop/internal/base/inside"
)

// ClearProducer turns a batch of records from another cluster into one without a producer. It keeps only the attributes
// that a reader needs, so the batch also leaves its transaction, and loses Kafka's delete horizon. It computes the CRC
// again, so the caller must have verified that.
func (b Batch) ClearProducer(inside.Key) {
	binary.BigEndian.PutUint16(b[offAttributes:], b.Attributes()&(maskCodec|maskLogAppendTime))
	for i := offProducerID; i < offCount; i++ {
		b[i] = 0xff // the id, the epoch and the sequence become -1
	}
	b.Reseal()
}
