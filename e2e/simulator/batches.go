package simulator

import (
	"crypto/md5"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"mime"
	"net/http"
	"strconv"
	"strings"
)

// pickRESTBucket chooses the bucket of the REST API. It is a bucket of the model, unless the
// clients of contention.go need it.
func (p *plan) pickRESTBucket(rng *rand.Rand) string {
	if p.has(contention) {
		return restBucket
	}
	names := []string{"plain"}
	if p.has(versions) {
		names = append(names, "versioned")
	}
	if p.has(quotas) {
		names = append(names, "limited")
	}
	if p.has(standby) && !p.has(locks) { // a gateway creates its bucket without object lock
		names = append(names, "paired")
	}
	return pick(rng, names)
}

func takesBatches(b *bucket) bool {
	return b.name == b.plan.restBucket || b.name == "versioned" || b.name == "limited"
}

// putBatch writes several small objects atomically (I5). Most such batches are packed. They cannot
// set user metadata, so their common content type maps each ETag to its serial number.
func (b *bucket) putBatch() {
	type put struct {
		Op          string `json:"op"`
		Key         string `json:"key"`
		Value       []byte `json:"value_base64"`
		ContentType string `json:"content_type"`
	}
	var puts []put
	var effects []effect
	serials := map[string]string{}
	largest := pick(b.rng, []int{100, 100, 400, 400, 2000})
	for _, key := range pickSome(b.rng, b.writableKeys(), 1+b.rng.IntN(5)) {
		c := content{seed: b.rng.Uint64(), size: 8 + b.rng.IntN(largest)}
		v := version{serial: b.newSerial(c)}
		serials[fmt.Sprintf("%x", md5.Sum(c.bytes()))] = strconv.Itoa(v.serial)
		puts = append(puts, put{Op: "put", Key: key, Value: c.bytes()})
		effects = append(effects, b.creation("put", key, v))
	}
	for i := range puts {
		puts[i].ContentType = mime.FormatMediaType("application/x-batch", serials)
	}
	body, err := json.Marshal(puts)
	b.must(err, "encoding a batch")
	b.write(request{rest: true, method: http.MethodPost, target: "batch?bucket=" + b.name, body: body}, effects...)
}

// batchSerial returns the serial number of an object that putBatch has written, or "".
func (r *response) batchSerial() string {
	_, serials, err := mime.ParseMediaType(r.header.Get("Content-Type"))
	if err != nil {
		return ""
	}
	return serials[strings.Trim(r.header.Get("ETag"), `"`)]
}

// versionID returns the ID of the version that operation i of a write has created, or "".
func (r *response) versionID(i int) string {
	var batch struct{ Results []struct{ Version string } }
	if json.Unmarshal(r.body, &batch) == nil && i < len(batch.Results) {
		return batch.Results[i].Version
	}
	return r.header.Get("x-amz-version-id")
}
