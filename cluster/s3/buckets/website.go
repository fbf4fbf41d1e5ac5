package buckets

import (
	"encoding/xml"
	"net/http"

	"weedd/cluster/names"
	"weedd/cluster/names/policy"
	"weedd/cluster/names/s3error"
	"weedd/cluster/s3/s3request"
)

// GetWebsite is GetBucketWebsite.
func (h *Handlers) GetWebsite(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.GetBucketWebsite)
	if err != nil {
		return err
	}
	site := b.Website
	if site == (names.Website{}) {
		return s3error.New(s3error.NoSuchWebsiteConfiguration, "The bucket has no website configuration.").With("BucketName", b.Name)
	}
	d := s3request.NewDocument("WebsiteConfiguration").Open("IndexDocument").Text("Suffix", site.Index).Close()
	if site.Error != "" {
		d.Open("ErrorDocument").Text("Key", site.Error).Close()
	}
	return d.Send(w, http.StatusOK)
}

// PutWebsite is PutBucketWebsite.
func (h *Handlers) PutWebsite(w http.ResponseWriter, r *s3request.Request) error {
	return h.update(w, r, policy.PutBucketWebsite, http.StatusOK, readWebsite)
}

func readWebsite(r *s3request.Request) (change names.UpdateBucket, _ error) {
	var d struct {
		XMLName               xml.Name `xml:"WebsiteConfiguration"`
		IndexDocument         struct{ Suffix string }
		ErrorDocument         struct{ Key string }
		RedirectAllRequestsTo *struct{}
		RoutingRules          struct{ RoutingRule []struct{} }
		Other                 []xml.Name `xml:",any"`
	}
	switch err := readXML(r, &d); {
	case err != nil:
		return change, err
	case len(d.RoutingRules.RoutingRule) > 0, d.RedirectAllRequestsTo != nil:
		return change, s3error.New(s3error.NotImplemented, "weedd does not support RoutingRules or RedirectAllRequestsTo. Let a proxy redirect, or a page.")
	case len(d.Other) > 0:
		return change, s3error.New(s3error.MalformedXML, "A website configuration has no element %.40q.", d.Other[0].Local)
	}
	change.Website = &names.Website{Index: d.IndexDocument.Suffix, Error: d.ErrorDocument.Key}
	return change, change.Website.Check()
}

// DeleteWebsite is DeleteBucketWebsite. Without a site it sends no command, which older masters would not know.
func (h *Handlers) DeleteWebsite(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.DeleteBucketWebsite)
	if err != nil {
		return err
	}
	if b.Website == (names.Website{}) {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	return h.remove(w, r, policy.DeleteBucketWebsite, names.UpdateBucket{Website: &names.Website{}})
}
