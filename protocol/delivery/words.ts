/**
 * A mnemonic encoding of bytes for paper backups. Each word encodes ten bits, and the last words hold a checksum. The
 * list of 1,024 common words is specific to Isochron. The first four letters identify a word, so typos after them are
 * harmless.
 */
import { concatBytes } from '../bytes.ts';
import { equalBytes, sha256 } from '../crypto.ts';
import { ShareError } from './limits.ts';

const bitsPerWord = 10;
const prefixLength = 4;
const checksumBytes = 4;
/** The shortest input is one byte plus its checksum. */
const wordsMin = 4;
/** Maximum number of words in the input. */
const wordsMax = 250;

const computeChecksum = (bytes: Uint8Array): Uint8Array => sha256(bytes).subarray(0, checksumBytes);

export const toWords = (bytes: Uint8Array): readonly string[] => {
  const checksummedBytes = concatBytes(bytes, computeChecksum(bytes));
  const mnemonic: string[] = [];
  for (let bit = 0; bit < checksummedBytes.length * 8; bit += bitsPerWord) {
    const index = bit >> 3;
    const accumulator =
      ((checksummedBytes[index] ?? 0) << 16) |
      ((checksummedBytes[index + 1] ?? 0) << 8) |
      (checksummedBytes[index + 2] ?? 0);
    mnemonic.push(words[(accumulator >> (24 - bitsPerWord - (bit & 7))) & (words.length - 1)] ?? '');
  }
  return mnemonic;
};

const indexOfWord = (word: string): number | undefined => indexByPrefix.get(word.slice(0, prefixLength));

/**
 * Decodes words in the order typed or, if they are numbered, in numeric order. Returns undefined if the text is not a
 * mnemonic.
 * @throws ShareError that identifies the wrong word or number
 */
export const fromWords = (text: string): Uint8Array | undefined => {
  const tokens = text.toLowerCase().match(/[a-z]+|\d+/g) ?? [];
  const inputWords = tokens.filter((token) => !isNumber(token));
  const unknownCount = inputWords.filter((word) => indexOfWord(word) === undefined).length;
  if (inputWords.length < wordsMin || inputWords.length > wordsMax || 2 * unknownCount >= inputWords.length)
    return undefined;
  const bytesInInputOrder =
    unknownCount === 0 ? decodeIfChecksumValid(inputWords.map((word) => indexOfWord(word) ?? 0)) : undefined;
  return bytesInInputOrder ?? decode(sortNumberedWords(tokens) ?? inputWords);
};

const isNumber = (token = ''): boolean => /^\d/.test(token);

/**
 * Sorts numbered words. An unnumbered word follows the previous word, and words before the first number are treated as
 * a heading. Returns undefined if the words are not numbered.
 * @throws ShareError if a number is missing or repeated
 */
const sortNumberedWords = (tokens: readonly string[]): readonly string[] | undefined => {
  const numbersFollowWords = !isNumber(tokens[0]) && isNumber(tokens.at(-1));
  const numberedWords: { readonly wordNumber: number; readonly word: string }[] = [];
  let nextWordNumber: number | undefined;
  for (const token of numbersFollowWords ? tokens.toReversed() : tokens) {
    if (isNumber(token)) nextWordNumber = Number(token);
    else if (nextWordNumber !== undefined) numberedWords.push({ wordNumber: nextWordNumber++, word: token });
  }
  numberedWords.sort((a, b) => a.wordNumber - b.wordNumber);
  const firstWordNumber = numberedWords[0]?.wordNumber === 0 ? 0 : 1;
  const index = numberedWords.findIndex(({ wordNumber }, i) => wordNumber !== firstWordNumber + i);
  if (index < 0) return numberedWords.length < wordsMin ? undefined : numberedWords.map(({ word }) => word);
  // If at most half of the words have a number, those are probably line numbers, so treat the words as unnumbered.
  if (2 * tokens.filter(isNumber).length <= numberedWords.length) return undefined;
  const wordNumber = numberedWords[index]?.wordNumber ?? 0;
  const problem =
    wordNumber < firstWordNumber + index
      ? `word number ${wordNumber} appears twice`
      : `word number ${firstWordNumber + index} is missing`;
  throw new ShareError('share', problem);
};

/**
 * Decodes words in the given order.
 * @throws ShareError that identifies the wrong word, if there is only one
 */
const decode = (inputWords: readonly string[]): Uint8Array => {
  const wordIndexes = inputWords.map(indexOfWord);
  const unknownIndexes = [...wordIndexes.keys()].filter((index) => wordIndexes[index] === undefined);
  const wordValues = wordIndexes.map((number) => number ?? 0);
  const bytes = unknownIndexes.length === 0 ? decodeIfChecksumValid(wordValues) : undefined;
  if (bytes !== undefined) return bytes;
  const suggestion =
    unknownIndexes.length > 1
      ? undefined
      : findCorrection(wordValues, unknownIndexes.length === 1 ? unknownIndexes : [...wordValues.keys()]);
  const index = suggestion?.index ?? unknownIndexes[0];
  if (index === undefined) {
    const advice = 'check them against the printed sheet, and type each word with its number';
    throw new ShareError(
      'share',
      `a word is wrong or missing, or these ${inputWords.length} words are out of order; ${advice}`,
    );
  }
  const hint = suggestion === undefined ? 'is not in the list' : `should be '${suggestion.word}'`;
  throw new ShareError('share', `word ${index + 1}, '${inputWords[index]}', ${hint}`);
};

/** Returns the decoded bytes, or undefined if the checksum does not match. */
const decodeIfChecksumValid = (wordIndexes: readonly number[]): Uint8Array | undefined => {
  const checksummedBytes = new Uint8Array((wordIndexes.length * bitsPerWord) >> 3);
  let accumulator = 0;
  let bits = 0;
  let index = 0;
  for (const number of wordIndexes) {
    accumulator = ((accumulator << bitsPerWord) | number) & 0xfffff;
    for (bits += bitsPerWord; bits >= 8; bits -= 8) checksummedBytes[index++] = accumulator >> (bits - 8);
  }
  // The padding of the last word may be as long as a byte, so two lengths are possible.
  const candidateLengths = [checksummedBytes.length, checksummedBytes.length - 1]
    .map((end) => end - checksumBytes)
    .filter((end) => end > 0);
  const end = candidateLengths.find((end) =>
    equalBytes(computeChecksum(checksummedBytes.subarray(0, end)), checksummedBytes.subarray(end, end + checksumBytes)),
  );
  return end === undefined ? undefined : checksummedBytes.subarray(0, end);
};

/** Searches the given positions for a single-word substitution that makes the checksum match. */
const findCorrection = (wordIndexes: readonly number[], positions: readonly number[]) => {
  for (const index of positions)
    for (const [number, word] of words.entries())
      if (decodeIfChecksumValid(wordIndexes.with(index, number)) !== undefined) return { index, word };
  return undefined;
};

/** The word list, in alphabetical order. */
const words: readonly string[] = `
  abacus able about above absent absorb accent acid acorn acre across active actor adapt adjust admire adult advice
  aerial afford afraid agenda agile agree aisle alarm album alcove alert align alley allow almond alone alpine also
  always amaze amber among amount ample anchor angle animal annual answer anvil apart appear apron arcade arch
  arctic arena argue around arrow artist ascend ashore aside aspect assist atlas atom attend attic audio august aunt
  aurora author autumn avenue awake away awning azure bacon badge baker bamboo banana banjo barber barrel basic
  basket bath beach bean beauty beaver become beetle before begin behind beige belief belong berry beside better
  beyond billow binary birch bird bison black blaze blend bless blouse blue board boat body boiler bold bonus book
  border borrow botany bottle bounce bowl boxer brave bread breeze brick bridge brief bright bronze broom brush
  bubble bucket buddy budget bugle bulb bumper bundle burden burger burst busy button buyer cabin cactus cage calm
  camel campus canal candle canoe canvas carbon cargo carpet castle casual cause cedar celery cellar cement census
  center cereal chain chalk chat check cheese chef cherry chess child choice chorus cider cinema circle city civil
  claim clay clean clerk clever clinic clock close cloud coach coast cobalt cocoa code coffee coin colony column
  comet common copper coral corner cosmic cotton cousin cover cowboy crab cradle crane crater crayon cream creek
  crew crisp crocus crop crown cruise crunch cube curve custom cycle cymbal daily dancer daring dash data dawn
  decade deep defend degree delta demand denim depth desert design desk detail device diesel differ dining dinner
  direct disco dishes divide dizzy doctor dollar domain donkey door double dozen dragon drama drawer dress drift
  drink drive drum duck duet dune duty dwell dynamo eager eagle early earth easel east echo edge editor effort eight
  either elbow elite empire employ empty enamel encore energy engage engine enjoy enough enrich entire epic equal
  equip erase errand escape essay estate ethics every evolve exact exit exotic expand expert extra eyelid fabric
  face fair falcon family famous fancy farmer father faucet fauna favor feed fellow felt fence fennel fern fever
  fiber fiddle field figure film filter final finger first fish flag flame flash fleet flight float floor flower
  fluffy fluid flute foam focus foil folder food forest forget fork forum fossil foyer fresh friend frog front
  frozen fruit fuel fulfil funny fuse future gadget galaxy game garage garden garlic gauge gear genius genre gentle
  geyser giant gift giggle give glad glance glass glide globe glory gnome goal golden gospel gossip govern gown
  grace grain great grid grill group grow guard guess guitar gulf gutter habit half hamlet hammer hand happy haven
  hawk hazard head health heart heavy hectic heir helium hello helmet help herb hidden hike hill hint hippo hobby
  hockey hollow home honey horse host hotel hour huge human humble hungry hunter hurdle hurry hybrid hyena hymn icon
  idea idle igloo image impact inch income index indoor infant inform inhale input insect inside invent invite iris
  island item jacket jaguar jazz jeans jelly jewel jigsaw joke judge juggle juice july jump junior just karate kayak
  keen keeper kettle kidney kind kiosk kite kiwi knee knight knock know koala label ladder lady lagoon lake lamp
  large laser laugh lava leader leaf learn legend lemon length lesson level lily limit linen lion liquid list little
  lively lizard loan local locket logic lonely long lotus lounge lucky lumber lunar lunch luxury lyric magic magnet
  mail major manage mango manual marble margin market mask master match matrix maybe meadow meal medium melody
  member memory menu merit method mild mimic minute mirror mitten mobile model modify moment month moon mosaic
  mother motor mouse movie much muffin mural muscle museum music mutual myself myth napkin nation nature neat nephew
  nerve nice nickel noble noise noodle normal north novel nurse nutmeg nylon oasis object oblige obtain ocean offer
  office often olive omega omit onion online only open opera oppose optic orange orbit organ orient origin otter
  oval owner oxygen oyster paddle palace panda panel papaya paper parade parent park parrot pasta patrol peace
  peanut pebble pedal pencil people pepper permit person phone photo phrase piano picnic piece pigeon pilot pine
  pirate pitch pizza planet plate plenty plum podium point polar police pond potato powder price profit proof proud
  public pulse pupil puppet puzzle python queen quick quiet quiz quote rabbit radar radio raft raisin rally ranch
  random rapid rare razor ready reason recall recipe record reduce reef region relax remain remind remove render
  renew rent repair repeat reply report rescue result retire return reveal review reward rhythm ribbon ride ring
  ripple river road robin robot rookie rope rotate rough route royal rubber ruby rudder ruler runway rustic safari
  safety saga salad salt salute sandal sauce scale scarf scene school scout screen script search second secret
  select senior sense series seven shadow share shield shine ship shirt shoe shovel shrimp signal silk silver simple
  since siren sister size skate sketch skill slalom sleep slice slim slogan slope slow small smile smooth snack
  snail soap soccer social soda soft solid solve sonata sorry soul source south space sphere spider spiral spoon
  sport spray square stable stage stamp steam steel step stereo stick stone stool story strong style subway sudden
  sugar suit summer superb supply sushi swift switch symbol syrup system tackle tactic tailor talent talk tape
  target tavern taxi teapot tell temple tennis term test thank theme theory thick thing thirty thorn thread thumb
  ticket tidy tiger timber time tissue title today token tomato tongue topic total toucan toward tower track trade
  travel tray tree trial trip trophy trust tuba tulip tunnel turkey turtle tuxedo twelve twenty twice twin twist
  unable uncle under unfold unique unit unlock until update uphill upper upset urban urge usage useful usher usual
  utmost vacant vacuum valid value vase vault velvet vendor verify verse vessel video view violin visual vital vivid
  voice volume voter voyage wafer wagon waist wallet walnut walrus wander warm wave week whale wheat wheel where
  white window winter wisdom wolf woman wool word worker wrap wreath yacht yard yoga yogurt young zebra zenith zero
  zigzag zinc zipper zodiac zone zoom
`
  .trim()
  .split(/\s+/);

const indexByPrefix: ReadonlyMap<string, number> = new Map(
  words.map((word, index) => [word.slice(0, prefixLength), index]),
);
