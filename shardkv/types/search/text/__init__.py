"""Full-text indexing: words, stems, phonetic codes and posting lists."""
