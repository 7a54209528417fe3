import {
  File,
  FileArchive,
  FileCode,
  FileImage,
  FileMusic,
  FilePlay,
  FileSpreadsheet,
  FileText,
  Folder,
  type IconNode,
} from "lucide";
import { extensionOf } from "./keys";

const kinds: [IconNode, string][] = [
  [FileImage, "png jpg jpeg gif webp avif svg heic tif tiff bmp"],
  [FilePlay, "mp4 webm mov mkv avi"],
  [FileMusic, "mp3 ogg wav flac m4a"],
  [FileArchive, "zip gz tgz tar zst xz bz2 7z"],
  [FileSpreadsheet, "csv tsv xls xlsx ods parquet"],
  [FileCode, "json xml html yaml yml toml js ts css go py sh sql tf"],
  [FileText, "txt md log pdf doc docx odt"],
];

const icons = new Map(kinds.flatMap(([icon, extensions]) => extensions.split(" ").map((e) => [e, icon] as const)));

export const iconOf = (key: string): IconNode => (key.endsWith("/") ? Folder : (icons.get(extensionOf(key)) ?? File));
