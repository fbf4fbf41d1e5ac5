//go:build e2e

package drill

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
)

// This file rotates the secret of the webhook. The receiver knows both keys, since metadata that is rolled back brings
// back the one before.

var webhookKeys = []string{"the key that signs the drill's events", "the key to which the drill rotates"}

// addRotations rotates the secret in half of the further seeds that have a webhook.
func addRotations(seed uint64, s story) story {
	r := rand.New(rand.NewPCG(seed, 67))
	if seed <= fixedSeeds || !s.shape.events || r.IntN(2) == 0 {
		return s
	}
	for range 1 + r.IntN(2) {
		s.steps = insertStep(r, s.steps, r.IntN(len(s.steps)+1), step{verb: "rotate-secret"})
	}
	return s
}

func (w *world) writeWebhookSecret(key int) (path string) {
	return w.writeSecret("webhook", "whsec_"+base64.StdEncoding.EncodeToString([]byte(webhookKeys[key])))
}

// checkSignatures wants each signature to be of another key, and returns their number.
func (r *receiver) checkSignatures(h http.Header, body []byte) int {
	signatures, genuine := strings.Fields(h.Get("Webhook-Signature")), 0
	for _, key := range webhookKeys {
		mac := hmac.New(sha256.New, []byte(key))
		fmt.Fprintf(mac, "%s.%s.%s", h.Get("Webhook-Id"), h.Get("Webhook-Timestamp"), body)
		if slices.Contains(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil))) {
			genuine++
		}
	}
	if genuine == 0 || genuine != len(signatures) {
		r.w.fail(checkEvents, "this event has a wrong signature: %v %s", h, body)
	}
	return genuine
}

// rotateSecret gives the webhook the other key, with an overlap. If no fault can have undone that, both keys must sign.
func rotateSecret(w *world, _ *host, _ step) {
	if w.events == nil {
		return
	}
	r := w.events.receiver
	r.key = 1 - r.key
	isRotated := w.operator.run("s3", "target", "set", webhookName, "--secret-file", w.writeWebhookSecret(r.key), "--overlap", "2000h")
	if isRotated && !w.chapter.has(^cause(0)) && w.operator.run("s3", "target", "test", webhookName) && r.testSignatures.Load() != 2 {
		w.fail(checkEvents, "the secret was rotated with an overlap, and a test has %d signatures", r.testSignatures.Load())
	}
}
