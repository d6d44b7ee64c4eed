"""A GNU Radio 3.10 flowgraph that connects a node's sample streams to a SoapySDR device, or to a channel model.

    python3 sdr.py --device driver=uhd --rate 20e6 radios/device-1
    python3 sdr.py --model --rate 1e6 radios/validator-1 radios/device-1

It creates two named pipes in each directory: `rx` is the node's hardware.source, and `tx` is its hardware.sink.
The nodes and this program can start and stop in any order. See docs/hardware.md.

The radio must be full-duplex. This flowgraph has been run with the channel model and an imitated radio, but not with
a real one.
"""

import argparse
import fcntl
import os
import queue
import re
import select
import signal
import stat
import sys
import threading
import time

import numpy as np
from gnuradio import blocks, channels, gr, soapy

SAMPLE_TYPES = {"ci8": np.dtype("i1"), "ci16_le": np.dtype("<i2")}
# The largest pipe buffer that Linux allows without privileges. The default holds only 1.6 ms at 20 Msps.
PIPE_BYTES = 1 << 20
# A pilot occupies 53 of 64 subcarrier spacings, including the unused one at the carrier.
OCCUPIED_FRACTION = 53 / 64
# SoapySDR's name for a port that a switch connects to either the transmitter or the receiver.
SWITCHED_PORT = "TX/RX"
HALF_DUPLEX_REFUSAL = (
    "this radio is not supported, because it is half-duplex. The HackRF's driver returns to receiving as soon as a "
    "pilot is queued, which cancels most pilots. Use a full-duplex radio, such as a USRP B200."
)


def make_pipe(directory, name):
    if os.path.exists(directory) and not os.path.isdir(directory):
        sys.exit(f"{directory} exists, but is not a directory")
    # Raw samples reveal the channel, so only this user may open the pipes.
    os.makedirs(directory, mode=0o700, exist_ok=True)
    path = os.path.join(directory, name)
    if not os.path.exists(path):
        os.mkfifo(path, 0o600)
    if not stat.S_ISFIFO(os.stat(path).st_mode):
        sys.exit(f"{path} exists, but is not a named pipe")
    return path


def open_pipe(path, flags):
    fd = os.open(path, flags)
    try:
        fcntl.fcntl(fd, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
    except (AttributeError, PermissionError):
        pass  # macOS cannot resize a pipe, and Linux limits the total size per user. The default size also works.
    return fd


class FromNode(gr.sync_block):
    """Reads the samples that a node wants to transmit."""

    def __init__(self, directory, options):
        super().__init__("from node", in_sig=None, out_sig=[np.complex64])
        # As a writer itself, this end never sees an end of file when the node restarts.
        self.fd = open_pipe(make_pipe(directory, "tx"), os.O_RDWR | os.O_NONBLOCK)
        self.options = options
        self.type = SAMPLE_TYPES[options.type]
        # Both directions reuse their buffers, because allocating them takes longer than converting the samples.
        self.buffer = memoryview(bytearray(options.block * 2 * self.type.itemsize))
        self.partial_bytes = 0
        self.is_streaming = False

    def read(self, output, wait_seconds):
        """Converts the available samples into the output, and returns their number."""
        if not select.select([self.fd], [], [], wait_seconds)[0]:
            return 0
        sample_bytes = 2 * self.type.itemsize
        end = self.partial_bytes + os.readv(self.fd, [self.buffer[self.partial_bytes : len(output) * sample_bytes]])
        count, self.partial_bytes = divmod(end, sample_bytes)
        values = output[:count].view(np.float32)
        values[:] = np.frombuffer(self.buffer, self.type, 2 * count)
        values *= np.float32(1 / np.iinfo(self.type).max)
        self.buffer[: self.partial_bytes] = self.buffer[end - self.partial_bytes : end]
        return count

    def work(self, _inputs, outputs):
        [output] = outputs
        # A node that is streaming gets a moment to catch up, because silence inserted here could split a pilot.
        count = self.read(output, 0.05 if self.is_streaming else 0)
        self.is_streaming = count > 0 and not self.options.half_duplex
        if count == 0:
            output[:] = 0
        return count or len(output)


class ToNode(gr.sync_block):
    """Quantises received samples, and writes them to a node in blocks. An absent node never blocks the radio."""

    def __init__(self, directory, options, first_block):
        super().__init__("to node", in_sig=[np.complex64], out_sig=None)
        self.path = make_pipe(directory, "rx")
        self.options = options
        self.type = SAMPLE_TYPES[options.type]
        self.values = np.empty(2 * max(first_block, options.block), np.float32)
        self.block = np.empty(2 * first_block, self.type)
        self.filled = 0
        self.blocks = queue.Queue(maxsize=2 + int(options.rate / options.block))
        threading.Thread(target=self.write_blocks, daemon=True).start()

    def write_blocks(self):
        while True:
            try:
                with open(open_pipe(self.path, os.O_WRONLY), "wb") as pipe:
                    while not self.blocks.empty():
                        self.blocks.get()
                    while True:
                        pipe.write(self.blocks.get())
                        pipe.flush()
            except BrokenPipeError:
                continue  # The node has closed the pipe, so wait until it opens the pipe again.

    def work(self, inputs, _outputs):
        [samples] = inputs
        count = min(len(samples), (len(self.block) - self.filled) // 2)
        limit = np.iinfo(self.type).max
        values = np.multiply(samples[:count].view(np.float32), np.float32(limit), out=self.values[: 2 * count])
        np.clip(np.rint(values, out=values), -limit, limit, out=values)
        self.block[self.filled : self.filled + len(values)] = values
        self.filled += len(values)
        if self.filled == len(self.block):
            if not self.blocks.full():
                self.blocks.put(self.block)
            self.block, self.filled = np.empty(2 * self.options.block, self.type), 0
        return count


class Room(gr.sync_block):
    """Reciprocal Rayleigh fading between all radios, in real time. Each radio also receives itself.

    The echoes are one sample apart at every rate, as they are in a large room at 20 Msps. As in such a room, the
    error of a crystal is too small to move a transmitter to a different part of the channel's response.

    GNU Radio's own frequency-selective model computes every sample. This one skips the silence, which saves the CPU.
    """

    ECHOES = 8
    RAYS = 8
    LINK_GAIN = 0.3
    LEAKAGE = np.array([0.8, 0.3j] + [0] * (ECHOES - 2))
    # A gap of this many samples separates two pilots.
    GAP = 64

    def __init__(self, offsets, options):
        count = len(offsets)
        super().__init__("room", in_sig=[np.complex64] * count, out_sig=[np.complex64] * count)
        self.options = options
        random = np.random.default_rng()
        shape = (count, count, self.ECHOES, self.RAYS)
        self.doppler = options.doppler * np.cos(random.uniform(0, 2 * np.pi, shape))
        self.phase = random.uniform(0, 1, shape)
        power = np.exp(-np.arange(self.ECHOES) / 2.5)
        self.gain = self.LINK_GAIN * np.sqrt(power / power.sum() / self.RAYS)
        self.retuning = np.exp(2j * np.pi * np.outer(offsets, np.arange(self.ECHOES)))
        self.tail = np.zeros((count, self.ECHOES - 1), np.complex64)
        # The first and last sample of each radio's latest pilot, which may continue in the next call.
        self.pilots = [(0, -self.GAP)] * count
        self.start_time = None

    def echoes(self, sender, receiver, sample):
        if sender == receiver:
            return self.LEAKAGE
        link = min(sender, receiver), max(sender, receiver)
        turns = self.doppler[link] * sample / self.options.rate + self.phase[link]
        return self.retuning[sender] * self.gain * np.exp(2j * np.pi * turns).sum(axis=1)

    def find_pilots(self, sender, samples, first):
        """Yields the range of each pilot in the samples, and the number of the sample at which it began."""
        active = np.flatnonzero(samples != 0)
        for part in np.split(active, np.flatnonzero(np.diff(active) > self.GAP) + 1) if len(active) else []:
            began, ended = self.pilots[sender]
            began = began if first + part[0] - ended <= self.GAP else first + part[0]
            self.pilots[sender] = began, first + part[-1]
            yield part[0], part[-1] + 1, began

    def work(self, inputs, outputs):
        first, count = self.nitems_written(0), len(outputs[0])
        self.start_time = self.start_time or time.monotonic()
        time.sleep(max(0, self.start_time + (first + count) / self.options.rate - time.monotonic()))
        air = np.zeros((len(outputs), count + self.ECHOES - 1), np.complex64)
        air[:, : self.ECHOES - 1] = self.tail
        transmitting = []
        for sender, samples in enumerate(inputs):
            for start, end, began in self.find_pilots(sender, samples[:count], first):
                transmitting.append((sender, slice(start, end + self.ECHOES - 1)))
                for receiver in range(len(outputs)):
                    echoes = self.echoes(sender, receiver, began)
                    air[receiver, start : end + self.ECHOES - 1] += np.convolve(samples[start:end], echoes)
        for sender, span in transmitting if self.options.half_duplex else []:
            air[sender, span] = 0
        self.tail = air[:, count:]
        for output, samples in zip(outputs, air):
            output[:] = samples[:count]
        return count


def connect_model(graph, options):
    """Connects all nodes to one room, through radios with noise, a DC offset and inaccurate crystals."""
    # The carrier offset of each radio, in cycles per sample.
    half_offset = options.ppm / 2 * 1e-6 * options.frequency / options.rate
    offsets = [(-1) ** index * half_offset for index in range(len(options.directories))]
    room = Room(offsets, options)
    # Long steps mean few calls into Python. Half-duplex pilots need short ones, because they are timed by arrival.
    step = max(1, options.block // (16 if options.half_duplex else 4))
    room.set_output_multiple(step)
    room.set_max_noutput_items(step)
    parts = [room]
    for index, (directory, offset) in enumerate(zip(options.directories, offsets)):
        transmitter = [FromNode(directory, options), blocks.rotator_cc(2 * np.pi * offset)]
        receiver = [
            channels.channel_model(noise_voltage=0.005, frequency_offset=-offset, noise_seed=index + 1),
            blocks.add_const_cc(0.05 + 0.03j),
            # The blocks of different radios are not in step.
            ToNode(directory, options, first_block=step * (index % 4 + 1)),
        ]
        graph.connect(*transmitter, (room, index))
        graph.connect((room, index), *receiver)
        parts += transmitter + receiver
        for part in room, *transmitter, *receiver[:-1]:
            part.set_min_output_buffer(2 * step)
    return parts


def warn(message):
    print(f"warning: {message}", file=sys.stderr)


def check_range(option, value, ranges, unit):
    """Refuses a setting that the radio lacks. GNU Radio or the driver would continue with another value."""
    if ranges and not any(span.minimum() <= value <= span.maximum() for span in ranges):
        supported = ", ".join(f"{span.minimum():g} to {span.maximum():g}" for span in ranges)
        sys.exit(f"{option} {value:g} is out of range: this radio supports {supported} {unit}")


def set_bandwidth(radio, direction, rate):
    """Selects the narrowest analogue filter that is as wide as the sample rate, or else the widest one."""
    ranges = radio.get_bandwidth_range(0)
    if not ranges:
        return
    wide_enough = [max(span.minimum(), rate) for span in ranges if span.maximum() >= rate]
    bandwidth = min(wide_enough, default=max(span.maximum() for span in ranges))
    radio.set_bandwidth(0, bandwidth)
    if bandwidth < OCCUPIED_FRACTION * rate:
        warn(f"the widest {direction} filter passes {bandwidth / 1e6:g} MHz, which cuts the pilots; lower --rate")


def configure(radio, direction, antenna, gain, options):
    """Tunes the receiver (rx) or the transmitter (tx), and prints the settings that its driver reports."""
    if antenna is not None:
        ports = radio.list_antennas(0)
        if antenna not in ports:
            sys.exit(f"--{direction}-antenna {antenna} does not exist: the ports are {', '.join(ports) or 'fixed'}")
        radio.set_antenna(0, antenna)
    check_range("--frequency", options.frequency, radio.get_frequency_range(0), "Hz")
    radio.set_frequency(0, options.frequency)
    set_bandwidth(radio, direction, options.rate)
    # The range can depend on the frequency and the port, so the gain is set last.
    gains = radio.get_gain_range(0)
    check_range(f"--{direction}-gain", gain, [gains], "dB")
    radio.set_gain(0, gain)
    rate = radio.get_sample_rate(0)
    if abs(rate / options.rate - 1) > 1e-4:
        warn(f"the driver has changed the {direction} rate to {rate:.0f}; use that rate here and on the nodes")
    print(
        f"{direction}: port {radio.get_antenna(0)}, bandwidth {radio.get_bandwidth(0) / 1e6:g} MHz, "
        f"gain {radio.get_gain(0):g} dB (range {gains.minimum():g} to {gains.maximum():g})"
    )


def open_radio(options):
    """Returns the receiver and the transmitter of a full-duplex radio."""
    if re.search(r"\bdriver\s*=\s*hackrf\b", options.device):
        sys.exit(HALF_DUPLEX_REFUSAL)
    receiver = soapy.source(options.device, "fc32", 1, "", "", [""], [""])
    transmitter = soapy.sink(options.device, "fc32", 1, "", "", [""], [""])
    # GNU Radio does not tell whether a radio is full-duplex, but a receiver without a port of its own cannot be.
    if receiver.list_antennas(0) == [SWITCHED_PORT]:
        sys.exit(HALF_DUPLEX_REFUSAL)
    if options.rx_antenna == SWITCHED_PORT:
        sys.exit(
            f"--rx-antenna {SWITCHED_PORT} cannot receive, because the flowgraph transmits on that port all the time. "
            "Receive on another port, and connect both ports to one antenna with a circulator."
        )
    if options.half_duplex:
        warn("--half-duplex does not switch a radio between directions; it transmits silence between the pilots")
    # Automatic gain would follow the radio's own pilots, and change in the middle of its peer's.
    if receiver.has_gain_mode(0):
        receiver.set_gain_mode(0, False)
    # Both rates come first, because a new rate can reset the filters of both directions.
    for radio in receiver, transmitter:
        radio.set_sample_rate(0, options.rate)
    configure(receiver, "rx", options.rx_antenna, options.rx_gain, options)
    configure(transmitter, "tx", options.tx_antenna, options.tx_gain, options)
    return receiver, transmitter


def connect_device(graph, options):
    [directory] = options.directories
    try:
        receiver, transmitter = open_radio(options)
    except (RuntimeError, ValueError) as error:
        sys.exit(f"cannot use --device {options.device}: {error}")
    from_node = FromNode(directory, options)
    to_node = ToNode(directory, options, first_block=options.block)
    # Large buffers and steps mean fewer calls into Python. A USRP would cause one for every 2,000 samples.
    for block in from_node, to_node:
        block.set_output_multiple(max(1, options.block // 4))
    for producer in receiver, from_node:
        producer.set_min_output_buffer(2 * options.block)
    graph.connect(receiver, to_node)
    graph.connect(from_node, transmitter)
    return [receiver, transmitter, from_node, to_node]


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("directories", nargs="+", metavar="directory", help="where to create a node's pipes")
    radio = parser.add_mutually_exclusive_group(required=True)
    radio.add_argument("--device", help="SoapySDR arguments, such as driver=uhd")
    radio.add_argument("--model", action="store_true", help="connect the nodes through a simulated room")
    add("--rate", type=float, required=True, help="samples per second")
    add("--type", choices=SAMPLE_TYPES, default="ci8", help="sample type of both pipes (default: %(default)s)")
    add("--frequency", type=float, default=2.45e9, help="carrier in Hz (default: %(default)g)")
    add("--rx-gain", type=float, default=20, help="receiver gain in dB (default: %(default)g)")
    add("--tx-gain", type=float, default=0, help="transmitter gain in dB (default: %(default)g, which is very weak)")
    add("--rx-antenna", help="receiver port, such as RX2 (default: the driver's choice)")
    add("--tx-antenna", help="transmitter port, such as TX/RX (default: the driver's choice)")
    add("--block", type=int, default=131072, help="samples per transfer (default: %(default)d)")
    add("--half-duplex", action="store_true", help="model: a radio cannot receive while it transmits")
    add("--ppm", type=float, default=40, help="model: crystal error between adjacent radios (default: %(default)g)")
    add("--doppler", type=float, default=4, help="model: Doppler shift in Hz (default: %(default)g, or 0.5 m/s)")
    options = parser.parse_args()
    if options.device is not None and len(options.directories) > 1:
        parser.error("--device takes one directory; start the flowgraph once for each radio")
    if len({os.path.realpath(directory) for directory in options.directories}) < len(options.directories):
        parser.error("each radio needs a directory of its own")
    if not (options.rate > 0 and options.block > 0):
        parser.error("--rate and --block must be positive")
    return options


def main():
    options = parse_options()
    stop_signals = {signal.SIGINT, signal.SIGTERM}
    signal.pthread_sigmask(signal.SIG_BLOCK, stop_signals)
    gr.logging().set_default_level(gr.log_levels.warn)
    graph = gr.top_block()
    # GNU Radio does not keep Python blocks alive, so this list must exist while the graph runs.
    parts = connect_model(graph, options) if options.model else connect_device(graph, options)
    graph.start()
    print(f"running with {', '.join(options.directories)}; press Ctrl-C to stop", flush=True)
    signal.sigwait(stop_signals)
    graph.stop()
    graph.wait()
    del parts


if __name__ == "__main__":
    main()
