package schemas

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/cmd/internal/schemas/avro"
	"github.com/vtop-log/vtop/cmd/internal/schemas/protobuf"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/wait"
)

const (
	// The cache drops schemas at random while it has more than these.
	maxCached      = 10_000
	maxCachedBytes = 8 << 20
	// After maxUnknown ids that were not found within forgetAfter, no more are looked up. Binary data without
	// a schema can have another "id" in each record.
	maxUnknown  = 1000
	forgetAfter = time.Minute
	retryPause  = 500 * time.Millisecond
	// An error of the registry is repeated for outageMemory, so that not every record waits for it.
	outageMemory = 5 * time.Second
)

// Decoder implements recordview.Decoder. Its cache lasts for one read, so a restored registry can't leave stale schemas
// in a console.
type Decoder struct {
	registry *Registry
	patience time.Duration

	cache       map[lookup]*codec
	cachedBytes int
	// failed has the reasons why schemas can't be used. It is emptied at forgetAt, because a registry's replica can lag.
	failed   map[lookup]string
	forgetAt time.Time

	outage      error
	outageUntil time.Time
}

type decodeFunc func(dst []byte, f recordview.Framed) (recordview.Decoded, error)

type codec struct {
	format, doubt string
	decode        decodeFunc
	bytes         int
}

// NewDecoder returns a decoder for one goroutine. It retries for as long as patience if the registry is down.
func (r *Registry) NewDecoder(patience time.Duration) *Decoder {
	return &Decoder{registry: r, patience: patience, cache: map[lookup]*codec{},
		failed: map[lookup]string{}}
}

// Decode implements recordview.Decoder.
func (d *Decoder) Decode(ctx context.Context, f recordview.Framed, buffer []byte) (out recordview.Decoded, err error) {
	ref := lookup{f.Ref, f.Subject}
	out.Ref = f.Ref
	c := d.cache[ref]
	if c == nil {
		if c, out.Problem, err = d.load(ctx, ref); c == nil {
			return out, err
		}
	}
	if out, err = guarded(func() (recordview.Decoded, error) { return c.decode(buffer, f) }); err != nil {
		out = recordview.Decoded{Problem: fmt.Sprintf("%s (%s): %.300s", f.Ref, c.format, err)}
	}
	out.Ref, out.Format, out.Doubt, out.JSON = f.Ref, c.format, c.doubt, plain.JSON(out.JSON)
	return out, nil
}

// load returns a codec, or the reason why the schema has none, or an error of the registry.
func (d *Decoder) load(ctx context.Context, ref lookup) (_ *codec, problem string, _ error) {
	now := time.Now()
	if now.After(d.forgetAt) {
		clear(d.failed)
		d.forgetAt = now.Add(forgetAfter)
	}
	switch problem, known := d.failed[ref]; {
	case known:
		return nil, problem, nil
	case len(d.failed) >= maxUnknown:
		return nil, fmt.Sprintf("%s: not looked up, after %d unknown ids within a minute", ref, maxUnknown), nil
	case now.Before(d.outageUntil):
		return nil, "", d.outage
	}
	c, err := d.fetchPatiently(ctx, ref)
	if ofRegistry(ctx, err) {
		d.outage, d.outageUntil = err, time.Now().Add(outageMemory)
		return nil, "", err
	} else if err != nil {
		d.failed[ref] = fmt.Sprintf("%s: %.300s", ref, err)
		return nil, d.failed[ref], nil
	}
	d.remember(ref, c)
	return c, "", nil
}

func (d *Decoder) remember(ref lookup, c *codec) {
	for other, dropped := range d.cache {
		if len(d.cache) < maxCached && d.cachedBytes+c.bytes <= maxCachedBytes {
			break
		}
		delete(d.cache, other)
		d.cachedBytes -= dropped.bytes
	}
	d.cache[ref], d.cachedBytes = c, d.cachedBytes+c.bytes
}

func (d *Decoder) fetchPatiently(ctx context.Context, ref lookup) (*codec, error) {
	for began := time.Now(); ; {
		c, err := guarded(func() (*codec, error) { return d.fetch(ctx, ref) })
		if !errors.Is(err, errOutage) || time.Since(began) >= d.patience {
			return c, err
		}
		if err := wait.Sleep(ctx, retryPause); err != nil {
			return nil, err
		}
	}
}

func (d *Decoder) fetch(ctx context.Context, ref lookup) (*codec, error) {
	e, doubt, err := d.registry.byRef(ctx, ref)
	if err != nil {
		return nil, err
	}
	c := &codec{format: formats[e.Type], doubt: doubt}
	switch c.format {
	case "":
		return nil, unknownFormat(e)
	case formatJSON:
		c.decode = ofPayload(appendCompactJSON)
		return c, nil
	}
	s, err := d.registry.resolve(ctx, e)
	if err != nil {
		return nil, err
	}
	if c.bytes = s.bytes; c.format == formatAvro {
		schema, err := avro.Parse(s.tree)
		c.decode = ofPayload(schema.AppendJSON)
		return c, err
	}
	schema, err := protobuf.Parse(ctx, s.Text, s.named)
	c.decode = func(dst []byte, f recordview.Framed) (_ recordview.Decoded, err error) {
		var out protobuf.Result
		if f.InHeader {
			out, err = schema.DecodeAt(dst, f.Indexes, f.Payload)
		} else {
			out, err = schema.Decode(dst, f.Payload)
		}
		return recordview.Decoded{JSON: out.JSON, Message: out.Message, Partial: out.Partial}, err
	}
	return c, err
}

func ofPayload(appendJSON func(dst, data []byte) ([]byte, error)) decodeFunc {
	return func(dst []byte, f recordview.Framed) (out recordview.Decoded, err error) {
		out.JSON, err = appendJSON(dst, f.Payload)
		return out, err
	}
}
