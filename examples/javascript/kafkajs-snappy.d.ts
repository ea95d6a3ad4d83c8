// The package has no types of its own.
declare module 'kafkajs-snappy' {
  export default function codec(): {
    compress(encoder: { buffer: Buffer }): Promise<Buffer>
    decompress(buffer: Buffer): Promise<Buffer>
  }
}
