# Long blobs take bypasses, lanes and padding while hosts stall and lose power. Then the metadata
# is lost, so that a salvage must read the padded labels.
cluster -seed=84 -s3=true -large=true -clients=overwrite,delete
fill-bucket
slow-link -after=1s -host=2 -for=3s
freeze -after=4s -host=2 -for=3s
power-cut -after=4s -host=3 -for=1s
lose-masters -after=10s -for=1s
