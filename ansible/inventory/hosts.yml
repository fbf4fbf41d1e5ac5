---
# The hosts. Change the addresses to yours; everything else is derived from them.
weedd:
  hosts:
    weedd1:
      ansible_host: 192.168.100.117
    weedd2:
      ansible_host: 192.168.100.172
    weedd3:
      ansible_host: 192.168.100.2
