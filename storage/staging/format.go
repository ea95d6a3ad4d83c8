package staging

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
)

// The payload of the file `stage` is: 16 bytes cluster id, 16 bytes topic id, 4 bytes range index.
const magicStage = "vtopstge"

// stageMeta is the content of the file `stage`, which identifies a staging area.
type stageMeta struct {
	cluster vtop.ClusterID
	rng     vtop.Range
}

func (m stageMeta) encode() []byte {
	return codec.Encode(magicStage, codec.AppendRange(append([]byte(nil), m.cluster[:]...), m.rng))
}

func decodeStageMeta(data []byte) (stageMeta, error) {
	payload, err := codec.Decode(magicStage, data)
	if err != nil {
		return stageMeta{}, err
	}
	r := codec.Reader{Rest: payload}
	m := stageMeta{cluster: r.UUID(), rng: r.Range()}
	return m, r.Done()
}
