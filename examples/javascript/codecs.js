// kafkajs includes only gzip. A reader needs every codec that any writer of the topic uses.
import * as zstd from 'fzstd'
import kafkajs from 'kafkajs'
import snappy from 'kafkajs-snappy'
import lz4 from 'lz4-napi'

const { CompressionCodecs, CompressionTypes } = kafkajs

CompressionCodecs[CompressionTypes.Snappy] = snappy
CompressionCodecs[CompressionTypes.LZ4] = () => ({
  /** @param {{ buffer: Buffer }} encoder */
  compress: (encoder) => lz4.compressFrame(encoder.buffer),
  /** @param {Buffer} buffer */
  decompress: (buffer) => lz4.decompressFrame(buffer),
})
CompressionCodecs[CompressionTypes.ZSTD] = () => ({
  /** @param {Buffer} buffer */
  decompress: async (buffer) => Buffer.from(zstd.decompress(buffer)),
})
