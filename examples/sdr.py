"""A GNU Radio 3.10 flowgraph that connects a node's sample streams to a SoapySDR device, or to a channel model.

    python3 sdr.py --device driver=uhd --rate 20e6 radios/device-1
    python3 sdr.py --model --rate 1e6 radios/validator-1 radios/device-1

It creates two named pipes in each directory: `rx` is the node's hardware.source, and `tx` is its hardware.sink.
The nodes and this program can start and stop in any order. See docs/hardware.md.

This flowgraph has been run only with the channel model, not with a real radio.
"""

import argparse
import fcntl
import os
import queue
import select
import signal
import stat
import sys
import threading
import time

import numpy as np
import pmt
from gnuradio import blocks, channels, gr, soapy

SAMPLE_TYPES = {"ci8": np.dtype("i1"), "ci16_le": np.dtype("<i2")}
# The largest pipe buffer that Linux allows without privileges. The default holds only 1.6 ms at 20 Msps.
PIPE_BYTES = 1 << 20
BURST_TAG = "burst_length"


def make_pipe(directory, name):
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
        self.partial_sample = b""
        self.is_streaming = False
        self.burst = np.zeros(0, np.complex64)

    def read(self, count, wait_seconds):
        if not select.select([self.fd], [], [], wait_seconds)[0]:
            return np.zeros(0, np.complex64)
        sample_bytes = 2 * self.type.itemsize
        data = self.partial_sample + os.read(self.fd, count * sample_bytes - len(self.partial_sample))
        end = len(data) - len(data) % sample_bytes
        self.partial_sample = data[end:]
        values = np.frombuffer(data[:end], self.type).astype(np.float32)
        return (values / np.float32(np.iinfo(self.type).max)).view(np.complex64)

    def work(self, _inputs, outputs):
        [output] = outputs
        if self.options.half_duplex and not self.options.model:
            return self.send_burst(output)
        # A node that is streaming gets a moment to catch up, because silence inserted here could split a pilot.
        samples = self.read(len(output), 0.05 if self.is_streaming else 0)
        self.is_streaming = len(samples) > 0 and not self.options.half_duplex
        if len(samples) == 0:
            output[:] = 0
            return len(output)
        output[: len(samples)] = samples
        return len(samples)

    def send_burst(self, output):
        """Produces samples only for a pilot, so that the driver returns to receiving in between."""
        if len(self.burst) == 0:
            pilot = self.read(self.options.block, 0.1)
            if len(pilot) == 0:
                return 0
            # The HackRF driver transmits only whole blocks.
            self.burst = np.pad(pilot, (0, self.options.block - len(pilot)))
            self.add_item_tag(0, self.nitems_written(0), pmt.intern(BURST_TAG), pmt.from_long(len(self.burst)))
        count = min(len(output), len(self.burst))
        output[:count], self.burst = self.burst[:count], self.burst[count:]
        return count


class ToNode(gr.sync_block):
    """Quantises received samples, and writes them to a node in blocks. An absent node never blocks the radio."""

    def __init__(self, directory, options, first_block):
        super().__init__("to node", in_sig=[np.complex64], out_sig=None)
        self.path = make_pipe(directory, "rx")
        self.options = options
        self.type = SAMPLE_TYPES[options.type]
        self.pending = bytearray()
        self.block = first_block
        self.blocks = queue.Queue(maxsize=2 + int(options.rate / options.block))
        self.start_time = None
        self.count = 0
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

    def missed_samples(self, arrived):
        """Returns how many samples a half-duplex radio has missed while it was transmitting."""
        now = time.monotonic()
        self.start_time = self.start_time or now
        missed = int((now - self.start_time) * self.options.rate) - self.count - arrived
        missed = missed if missed > 0.002 * self.options.rate else 0
        self.count += missed + arrived
        return min(missed, int(self.options.rate))

    def work(self, inputs, _outputs):
        [samples] = inputs
        sample_bytes = 2 * self.type.itemsize
        # The node times frames by counting samples, so missed ones are replaced with silence.
        if self.options.half_duplex and not self.options.model:
            self.pending += bytes(self.missed_samples(len(samples)) * sample_bytes)
        limit = np.iinfo(self.type).max
        values = np.rint(samples.view(np.float32) * np.float32(limit))
        self.pending += np.clip(values, -limit, limit).astype(self.type).tobytes()
        while len(self.pending) >= self.block * sample_bytes:
            if not self.blocks.full():
                self.blocks.put(self.pending[: self.block * sample_bytes])
            del self.pending[: self.block * sample_bytes]
            self.block = self.options.block
        return len(samples)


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


def connect_device(graph, options):
    [directory] = options.directories
    receiver = soapy.source(options.device, "fc32", 1, "", "", [""], [""])
    transmitter = soapy.sink(options.device, "fc32", 1, "", "", [""], [""])
    # Automatic gain would follow the radio's own pilots, and change in the middle of its peer's.
    if receiver.has_gain_mode(0):
        receiver.set_gain_mode(0, False)
    for radio, gain in (receiver, options.rx_gain), (transmitter, options.tx_gain):
        radio.set_sample_rate(0, options.rate)
        radio.set_frequency(0, options.frequency)
        radio.set_gain(0, gain)
    if options.half_duplex:
        transmitter.set_length_tag_name(BURST_TAG)
    from_node = FromNode(directory, options)
    to_node = ToNode(directory, options, first_block=options.block)
    # Large buffers mean fewer calls into Python.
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
    radio.add_argument("--device", help="SoapySDR arguments, such as driver=hackrf")
    radio.add_argument("--model", action="store_true", help="connect the nodes through a simulated room")
    add("--rate", type=float, required=True, help="samples per second")
    add("--type", choices=SAMPLE_TYPES, default="ci8", help="sample type of both pipes (default: %(default)s)")
    add("--frequency", type=float, default=2.45e9, help="carrier in Hz (default: %(default)g)")
    add("--rx-gain", type=float, default=20, help="receiver gain in dB (default: %(default)g)")
    add("--tx-gain", type=float, default=0, help="transmitter gain in dB (default: %(default)g)")
    add("--half-duplex", action="store_true", help="the radio cannot receive while it transmits")
    add("--block", type=int, default=131072, help="samples per transfer (default: %(default)d)")
    add("--ppm", type=float, default=40, help="model: crystal error between adjacent radios (default: %(default)g)")
    add("--doppler", type=float, default=4, help="model: Doppler shift in Hz (default: %(default)g, or 0.5 m/s)")
    options = parser.parse_args()
    if options.device is not None and len(options.directories) > 1:
        parser.error("--device takes one directory; start the flowgraph once for each radio")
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
