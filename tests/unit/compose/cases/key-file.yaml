services:
  db: {image: "postgres:17", volumes: ["./server.key:/tls/server.key:ro"]}
